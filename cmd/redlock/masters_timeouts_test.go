package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/dial"
)

// realAnswerTimeout is the value of minAnswerTimeout before TestMain lengthens it.
var realAnswerTimeout = minAnswerTimeout

// useRealAnswerTimeout restores the real timeout until the test ends. The test must not be parallel.
func useRealAnswerTimeout(t *testing.T) {
	before := minAnswerTimeout
	minAnswerTimeout = realAnswerTimeout
	t.Cleanup(func() { minAnswerTimeout = before })
}

func TestOperatorCommandsLeaveTimeForTheDialTimeout(t *testing.T) {
	useRealAnswerTimeout(t)

	tests := []struct {
		name, url string
		want      time.Duration
	}{
		{name: "default dial timeout", url: "redis://127.0.0.1:1", want: 2 * time.Second},
		{name: "long dial timeout", url: "redis://127.0.0.1:1?dial_timeout=30s", want: 31 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			flags := masterFlags{urls: []string{tt.url}}
			clients, err := flags.dial() // sends nothing
			require.NoError(t, err)
			defer clients.close()

			assert.Equal(t, tt.want, answerTimeout(clients...), "want the dial timeout plus a second")
		})
	}
}

func TestCommandsTryAllAddressesOfANameWithinTheShortDialTimeout(t *testing.T) {
	flags := masterFlags{urls: []string{"redis://a.test", "rediss://b.test"}}

	all, err := flags.options()
	require.NoError(t, err)

	for _, o := range all {
		assert.True(t, dial.HasDialer(o), "%s must use the dialer that tries all addresses", o.Addr)
		assert.Equal(t, time.Second, o.DialTimeout, o.Addr)
	}
}
