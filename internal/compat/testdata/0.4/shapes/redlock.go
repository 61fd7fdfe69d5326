package shapes

import (
	. "github.com/quorumlock/quorumlock/redlock"
)

var _ map[Finding]bool
var _ = func(v Finding) Finding { return Finding{v.Code, v.Err} }
var _ = Finding.Error
var _ = Finding.Unwrap
var _ map[FindingCode]bool
var _ = FindingCode.FaultsList
var _ = FindingCode.Severity
var _ = func(v Health) Health { return Health{v.Masters, v.Findings} }
var _ map[Holder]bool
var _ = Holder.Revocable
var _ = Holder.String
var _ map[HolderKind]bool
var _ = func(v Initialization) Initialization { return Initialization{v.LongestTTL, v.First, v.Tell} }
var _ map[MasterError]bool
var _ = func(v MasterError) MasterError { return MasterError{v.Node, v.Err} }
var _ map[MasterStatus]bool
var _ = func(v MasterStatus) MasterStatus {
	return MasterStatus{v.Master, v.State, v.Holder, v.Left, v.Counter, v.Err}
}
var _ map[NodeError]bool
var _ = func(v NodeError) NodeError { return NodeError{v.Node, v.Err} }
var _ map[Op]bool
var _ = Op.String
var _ map[QuorumError]bool
var _ map[RejoinError]bool
var _ = func(v RejoinError) RejoinError { return RejoinError{v.Left} }
var _ map[Severity]bool
var _ = func(v SlotStatus) SlotStatus {
	return SlotStatus{v.State, v.Holders, v.Holder, v.Token, v.Left, v.GateClosed, v.Masters, v.Summary}
}
var _ map[State]bool
var _ = func(v Status) Status { return Status{v.Name, v.State, v.Holders, v.Waiters, v.Slots, v.Quorum, v.Time} }
var _ = Status.String
var _ map[Token]bool
