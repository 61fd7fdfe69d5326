package shapes

import (
	. "github.com/quorumlock/quorumlock/quorum"
)

var _ map[Outcome]bool
var _ = Outcome.String
