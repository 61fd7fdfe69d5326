package names

import (
	"context"
	"iter"

	. "github.com/quorumlock/quorumlock/quorum"
)

var _ func(context.Context, int, func(int, func(int))) iter.Seq2[int, int] = Ask[int]
var _ func(int, int, int) int = Intersection

const _ = Lost

var _ func(int) int = Majority
var _ func(int, int) Tally = NewTally

const _ = Open

var _ Outcome
var _ func() string = (*new(Outcome)).String
var _ Tally
var _ func(int, bool) bool = (*new(Tally)).Add
var _ func() bool = (*new(Tally)).Decided
var _ func() bool = (*new(Tally)).Lost
var _ func() int = (*new(Tally)).No
var _ func() Outcome = (*new(Tally)).Outcome
var _ func() int = (*new(Tally)).Pending
var _ func() bool = (*new(Tally)).Won
var _ func() int = (*new(Tally)).Yes
var _ func(int, int) error = Valid

const _ = Won
