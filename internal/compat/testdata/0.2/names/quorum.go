package names

import (
	"context"
	"iter"

	. "github.com/quorumlock/quorumlock/quorum"
)

var _ func(context.Context, int, func(int, func(int))) iter.Seq2[int, int] = Ask
var _ func(int) int = Majority
var _ func(int, int) Tally = NewTally
var _ func(int, int) error = Valid
var _ func(int, bool) bool = new(Tally).Add
var _ func() bool = new(Tally).Decided
var _ func() bool = new(Tally).Lost
var _ func() int = new(Tally).No
var _ func() Outcome = new(Tally).Outcome
var _ func() int = new(Tally).Pending
var _ func() bool = new(Tally).Won
var _ func() int = new(Tally).Yes
var _ func() string = (*new(Outcome)).String
var _ = Lost
var _ = Open
var _ = Won
var _ Outcome
var _ Tally
