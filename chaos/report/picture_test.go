package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var pictured = Key{World: Live, Scheme: five, Fault: "gc-pause", Guard: chaos.NoGuard}

func TestPictureShowsTheEventsOfTheRun(t *testing.T) {
	var svg bytes.Buffer
	testenv.NoError(t, Picture(&svg, []Story{{Key: pictured, Events: gcPause(false)}}))
	var drawn struct {
		Texts []string `xml:"g>text"`
	}
	testenv.NoError(t, xml.Unmarshal(svg.Bytes(), &drawn))
	texts := strings.Join(drawn.Texts, "; ")
	for _, want := range []string{"is paused; 2 ms; lease ends; 394 ms; gets the lock, token 34", "write 1; 405 ms", "write 1; lost update; 408 ms"} {
		if !strings.Contains(texts, want) {
			t.Errorf("the picture lacks %q: %s", want, texts)
		}
	}
}

func TestPictureRefusesARunWithoutDamage(t *testing.T) {
	if Picture(io.Discard, []Story{{Key: pictured, Events: gcPause(true)}}) == nil {
		t.Error("the picture claims a lost update")
	}
}
