//go:build unix

package suite

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseResourceHidesThePasswordOfAnInvalidURL(t *testing.T) {
	const misspelledScheme = "postgress://user:s3cr3t@host/name"

	_, err := parseResource(misspelledScheme)

	require.Error(t, err)
	assert.NotContains(t, err.Error(), "s3cr3t")
}
