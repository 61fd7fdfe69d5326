//go:build unix

package suite

import (
	"strings"
	"testing"
)

func TestParseResourceHidesThePasswordOfAnInvalidURL(t *testing.T) {
	if _, err := parseResource("postgress://user:s3cr3t@host/name"); err == nil || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("got %v", err)
	}
}
