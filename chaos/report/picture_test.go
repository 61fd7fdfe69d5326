package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var pictured = Key{World: Live, Scheme: fiveMasters, Fault: "gc-pause", Guard: chaos.NoGuard}

func TestPictureIsWellFormed(t *testing.T) {
	var svg bytes.Buffer
	testenv.NoError(t, Picture(&svg, []Story{{Key: pictured, Events: gcPause(false)}}))
	testenv.NoError(t, xml.Unmarshal(svg.Bytes(), new(struct{})))
}

func TestPictureRefusesARunWithoutALostUpdate(t *testing.T) {
	if Picture(io.Discard, []Story{{Key: pictured, Events: gcPause(true)}}) == nil {
		t.Error("the picture claims a lost update")
	}
}
