package shapes

import (
	"context"
	"time"

	. "github.com/quorumlock/quorumlock/clock"
)

var _ Clock = interface {
	AfterFunc(time.Duration, func()) func() bool
	Now() Reading
	Sleep(context.Context, time.Duration) error
}(nil)
var _ map[Reading]bool
var _ = func(v Reading) Reading { return Reading{v.Wall, v.Boot} }
var _ = Reading.Add
var _ = Reading.Since
var _ map[Skewed]bool
var _ Waker = interface {
	SleepFor(*Signal, context.Context, time.Duration)
	Wake(*Signal)
}(nil)
