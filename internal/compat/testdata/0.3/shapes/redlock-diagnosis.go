package shapes

import (
	. "github.com/quorumlock/quorumlock/redlock/diagnosis"
)

var _ map[Finding]bool
var _ = func(v Finding) Finding { return Finding{v.Code, v.Err} }
var _ = Finding.Error
var _ = Finding.Unwrap
var _ map[FindingCode]bool
var _ = FindingCode.Severity
var _ = func(v Health) Health { return Health{v.Masters, v.Findings} }
var _ map[Severity]bool
