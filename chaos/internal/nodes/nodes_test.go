//go:build unix

package nodes

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPreferProcessesUnlessAnImageIsNamed(t *testing.T) {
	tests := map[string]struct{ image, wantOrder string }{
		"no image": {image: "", wantOrder: "[process docker embedded]"},
		"an image": {image: "redis:8", wantOrder: "[docker process embedded]"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Setenv("REDLOCK_REDIS_IMAGE", test.image)

			kinds := PreferProcesses()

			assert.Equal(t, test.wantOrder, fmt.Sprint(kinds))
		})
	}
}

func TestConfirmNeedsAYes(t *testing.T) {
	tests := map[string]struct {
		answer    string
		confirmed bool
	}{
		"y":            {answer: "y\n", confirmed: true},
		"yes":          {answer: "Yes\n", confirmed: true},
		"no":           {answer: "n\n"},
		"empty line":   {answer: "\n"},
		"end of input": {answer: ""},
		"another word": {answer: "maybe\n"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var prompt bytes.Buffer

			err := confirm(t.Context(), &prompt, strings.NewReader(test.answer), "Keys will be written.")

			if test.confirmed {
				assert.NoError(t, err)
			} else {
				assert.Error(t, err)
			}
			assert.Regexp(t, `^Keys will be written\.\n`, prompt.String())
		})
	}
}

func TestConfirmStopsWaitingWhenInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	unanswered, _ := io.Pipe()
	defer unanswered.Close()

	err := confirm(ctx, io.Discard, unanswered, "")

	assert.ErrorIs(t, err, context.Canceled)
}
