package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Operations reported by a [Trace].
//
// Deprecated: Use the constants of the same names in package transport, such as
// [transport.OpAcquire].
const (
	OpAcquire Op = transport.OpAcquire
	OpConfirm Op = transport.OpConfirm
	OpExtend  Op = transport.OpExtend
	OpRepair  Op = transport.OpRepair
	OpRelease Op = transport.OpRelease
)

// OpMark is distinct from every operation that a [Trace] reports.
//
// Deprecated: Remove any case that handles it. Initialization.Tell reports initialization progress.
const OpMark Op = 255

// NodeError is the former name of [MasterError].
//
// Deprecated: Use [MasterError].
type NodeError = MasterError

// WithNodeTimeout is the former name of [WithMasterTimeout].
//
// Deprecated: Use [WithMasterTimeout].
func WithNodeTimeout(timeout time.Duration) Option { return WithMasterTimeout(timeout) }
