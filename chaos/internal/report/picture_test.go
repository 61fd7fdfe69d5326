package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/redlock"
)

// pictured identifies the run that Picture draws.
var pictured = Key{World: Live, Scheme: fiveMasters, Fault: "gc-pause", Guard: chaos.NoGuard}

func TestPictureIsWellFormed(t *testing.T) {
	var svg bytes.Buffer

	err := Picture(&svg, []Story{{Key: pictured, Events: histories.UnfencedPause()}})

	require.NoError(t, err)
	assert.NoError(t, xml.Unmarshal(svg.Bytes(), new(struct{})))
}

func TestPictureRefusesARunWithoutALostUpdate(t *testing.T) {
	err := Picture(io.Discard, []Story{{Key: pictured, Events: histories.FencedPause()}})

	assert.Error(t, err, "the picture would claim a lost update")
}

// Each of the other runs differs from the pictured one in a single respect, and has no events.
func TestPictureFindsItsRunAmongSimilarOnes(t *testing.T) {
	stories := []Story{
		{World: Sim, Scheme: fiveMasters, Fault: "gc-pause", Guard: chaos.NoGuard},
		{World: Live, Scheme: oneMaster, Fault: "gc-pause", Guard: chaos.NoGuard},
		{World: Live, Scheme: "redlock/3", Fault: "gc-pause", Guard: chaos.NoGuard},
		{World: Live, Scheme: fiveMasters, Fault: "gc-pause/file", Guard: chaos.NoGuard},
		{World: Live, Scheme: fiveMasters, Fault: "gc-pause", Guard: chaos.GuardWrites},
		{Key: pictured, Events: histories.UnfencedPause()},
	}

	assert.NoError(t, Picture(io.Discard, stories))
}

// fencedStory returns h as the run that SaveFencedPicture draws.
func fencedStory(h chaos.History) []Story {
	key := pictured
	key.Guard = chaos.GuardReadsWrites
	return []Story{{Key: key, Events: h}}
}

// fencedPicture returns the file that SaveFencedPicture writes.
func fencedPicture(t *testing.T, stories []Story) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "picture.svg")
	require.NoError(t, SaveFencedPicture(path, stories))
	svg, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(svg)
}

func TestSaveFencedPictureExplainsTheRefusalWithShortTokens(t *testing.T) {
	const realisticToken = 1796042077114000 // a Unix time in microseconds
	h := histories.FencedPause()
	for i, e := range h {
		h[i].Text = "" // the picture must not need it
		if e.Token != 0 {
			h[i].Token += realisticToken
		}
	}

	svg := fencedPicture(t, fencedStory(h))

	require.NoError(t, xml.Unmarshal([]byte(svg), new(struct{})))
	assertContainsAll(t, svg, "gets the lock, token 1<", "read 0, token 2<", "token 1 is smaller than 2<")
}

func TestSaveFencedPictureBlamesTheLargestTokenThatTheResourceHadAccepted(t *testing.T) {
	read := func(token redlock.Token) chaos.Event { return chaos.Event{Actor: "2", Kind: chaos.Read, Token: token} }
	wrote := func(token redlock.Token) chaos.Event { return chaos.Event{Actor: "2", Kind: chaos.Wrote, Token: token} }
	refused := chaos.Event{Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote, Token: 1}
	tests := map[string]chaos.History{
		"only a read":                    {read(3), refused},
		"only a write":                   {wrote(3), refused},
		"several tokens":                 {wrote(2), read(3), refused},
		"a smaller one is recorded late": {read(3), wrote(2), refused},
		"a larger one follows":           {read(3), refused, read(4)},
	}
	for name, h := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Contains(t, fencedPicture(t, fencedStory(h)), "token 1 is smaller than 3<")
		})
	}
}

func TestSaveFencedPictureRemovesTheOldFileIfTheRunDoesNotShowFencing(t *testing.T) {
	withRefusal := func(change func(*chaos.Event)) []Story {
		h := histories.FencedPause()
		change(&h[slices.IndexFunc(h, func(e chaos.Event) bool { return e.Kind == chaos.Refused })])
		return fencedStory(h)
	}
	tests := []struct {
		name    string
		stories []Story
	}{
		{name: "no run"},
		{name: "another guard", stories: []Story{{Key: pictured, Events: histories.FencedPause()}}},
		{name: "no refusal", stories: fencedStory(histories.UnfencedPause())},
		{name: "a refused read", stories: withRefusal(func(e *chaos.Event) { e.Op = chaos.Read })},
		{name: "the token is not smaller", stories: withRefusal(func(e *chaos.Event) { e.Token++ })},
		{
			name:    "a lost update after the refusal",
			stories: fencedStory(append(histories.FencedPause(), chaos.Event{Actor: "1", Kind: chaos.Wrote, Lost: true})),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "picture.svg")
			require.NoError(t, os.WriteFile(path, []byte("of an earlier run"), 0o644))

			require.NoError(t, SaveFencedPicture(path, tt.stories))

			assert.NoFileExists(t, path)
			assert.NoError(t, SaveFencedPicture(path, tt.stories), "without an old file")
		})
	}
}
