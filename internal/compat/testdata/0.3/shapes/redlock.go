package shapes

import (
	. "github.com/quorumlock/quorumlock/redlock"
)

var _ map[Finding]bool
var _ = func(v Finding) Finding { return Finding{v.Code, v.Err} }
var _ = Finding.Error
var _ = Finding.Unwrap
var _ map[FindingCode]bool
var _ = FindingCode.Severity
var _ = func(v Health) Health { return Health{v.Masters, v.Findings} }
var _ = func(v Initialization) Initialization { return Initialization{v.LongestTTL, v.First, v.Tell} }
var _ map[MasterError]bool
var _ = func(v MasterError) MasterError { return MasterError{v.Node, v.Err} }
var _ map[NodeError]bool
var _ = func(v NodeError) NodeError { return NodeError{v.Node, v.Err} }
var _ map[Op]bool
var _ = Op.String
var _ map[QuorumError]bool
var _ map[RejoinError]bool
var _ = func(v RejoinError) RejoinError { return RejoinError{v.Left} }
var _ map[Severity]bool
var _ map[Token]bool
