package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// pictured identifies the run that Picture draws.
var pictured = Key{World: Live, Scheme: fiveMasters, Fault: "gc-pause", Guard: chaos.NoGuard}

func TestPictureIsWellFormed(t *testing.T) {
	var svg bytes.Buffer

	err := Picture(&svg, []Story{{Key: pictured, Events: unfencedPause()}})

	require.NoError(t, err)
	assert.NoError(t, xml.Unmarshal(svg.Bytes(), new(struct{})))
}

func TestPictureRefusesARunWithoutALostUpdate(t *testing.T) {
	err := Picture(io.Discard, []Story{{Key: pictured, Events: fencedPause()}})

	assert.Error(t, err, "the picture would claim a lost update")
}
