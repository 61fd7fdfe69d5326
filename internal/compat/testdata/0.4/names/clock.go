package names

import (
	"context"
	"time"

	. "github.com/quorumlock/quorumlock/clock"
)

var _ Clock
var _ func(time.Duration, func()) func() bool = (*new(Clock)).AfterFunc
var _ func() Reading = (*new(Clock)).Now
var _ func(context.Context, time.Duration) error = (*new(Clock)).Sleep

const _ = Forever

var _ func(Clock) *Signal = NewSignal
var _ func(Clock) *Skewed = NewSkewed
var _ func(time.Time) *Virtual = NewVirtual
var _ Reading
var _ time.Time = new(Reading).Wall
var _ time.Duration = new(Reading).Boot
var _ func(time.Duration) Reading = (*new(Reading)).Add
var _ func(Reading) time.Duration = (*new(Reading)).Since
var _ func() Clock = Runtime
var _ Signal
var _ func() = (*new(Signal)).Free
var _ func() = (*new(Signal)).Set
var _ func(context.Context, time.Duration) bool = (*new(Signal)).Wait
var _ Skewed
var _ func(time.Duration, func()) func() bool = (*new(Skewed)).AfterFunc
var _ func(time.Time) = (*new(Skewed)).Freeze
var _ func() Reading = (*new(Skewed)).Now
var _ func(float64) error = (*new(Skewed)).SetRate
var _ func(context.Context, time.Duration) error = (*new(Skewed)).Sleep
var _ func(time.Duration) = (*new(Skewed)).Step
var _ func() = (*new(Skewed)).Thaw
var _ func() Clock = System
var _ Virtual
var _ func(time.Duration) = (*new(Virtual)).Advance
var _ func(time.Duration, func()) func() bool = (*new(Virtual)).AfterFunc
var _ func() Reading = (*new(Virtual)).Now
var _ func(context.Context, time.Duration) error = (*new(Virtual)).Sleep
var _ func(time.Duration) = (*new(Virtual)).StepWall
var _ func() int = (*new(Virtual)).Waiters
var _ Waker
var _ func(*Signal, context.Context, time.Duration) = (*new(Waker)).SleepFor
var _ func(*Signal) = (*new(Waker)).Wake
var _ func(context.Context, Clock, time.Duration) (context.Context, context.CancelFunc) = WithTimeout
