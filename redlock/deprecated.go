package redlock

import "github.com/quorumlock/quorumlock/redlock/transport"

// The operations that a [Trace] reports.
//
// Deprecated: Use the constants of the same names in package transport, such as [transport.OpAcquire].
const (
	OpAcquire = transport.OpAcquire
	OpConfirm = transport.OpConfirm
	OpExtend  = transport.OpExtend
	OpRepair  = transport.OpRepair
	OpRelease = transport.OpRelease
)

// OpMark differs from every operation that a [Trace] reports.
//
// Deprecated: Remove the case for it. Initialization.Tell reports the progress of an initialization.
const OpMark Op = 255
