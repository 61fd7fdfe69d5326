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
	for image, want := range map[string]string{
		"":        "[process docker embedded]",
		"redis:8": "[docker process embedded]",
	} {
		t.Setenv("REDLOCK_REDIS_IMAGE", image)

		assert.Equal(t, want, fmt.Sprint(PreferProcesses()), "with the image %q", image)
	}
}

func TestConfirmNeedsAYes(t *testing.T) {
	for name, test := range map[string]struct {
		answer    string
		confirmed bool
	}{
		"y":            {answer: "y\n", confirmed: true},
		"yes":          {answer: "Yes\n", confirmed: true},
		"no":           {answer: "n\n"},
		"empty line":   {answer: "\n"},
		"end of input": {answer: ""},
		"another word": {answer: "maybe\n"},
	} {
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
