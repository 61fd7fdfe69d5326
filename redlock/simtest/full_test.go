//go:build full

package simtest

import (
	"testing"
	"time"
)

func TestFullSearchFindsNoFalseSentence(t *testing.T) { searchFor(t, 10*time.Minute) }
