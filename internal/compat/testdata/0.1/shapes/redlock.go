package shapes

import (
	. "github.com/quorumlock/quorumlock/redlock"
)

var _ = func(v Initialization) Initialization { return Initialization{v.LongestTTL, v.First, v.Tell} }
var _ map[NodeError]bool
var _ = func(v NodeError) NodeError { return NodeError{v.Node, v.Err} }
var _ map[Op]bool
var _ = Op.String
var _ map[QuorumError]bool
var _ = Status.String
var _ map[Token]bool
