//go:build full

package transport_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

func TestFullScriptKeepsTokensInOrder(t *testing.T) {
	const histories = 20_000

	violation, _ := searchTokens(t, transport.Script, histories)

	assert.Empty(t, violation)
}
