package vote

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// The transport never delivers the zero Reply, but a ballot must not depend on that.
func TestZeroReplyIsAFailedVote(t *testing.T) {
	b := plainBallot(transport.OpExtend, Reply{}, Reply{}, Reply{})

	assert.Zero(t, b.Yes())
	assert.Equal(t, Failed, b.Votes[0].Answer)
	assert.Error(t, b.Votes[0].Err)
}
