package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

func TestRoundUpReturnsTheNextWholeMillisecond(t *testing.T) {
	for d, want := range map[time.Duration]time.Duration{
		0:                    0,
		time.Nanosecond:      time.Millisecond,
		time.Millisecond:     time.Millisecond,
		time.Millisecond + 1: 2 * time.Millisecond,
	} {
		assert.Equal(t, want, lease.RoundUp(d), "RoundUp(%v)", d)
	}
}

func TestKeepUntilNeverShortensAHold(t *testing.T) {
	c := clock.NewVirtual(time.Now())
	end := c.Now().Boot + time.Second

	c.Advance(400*time.Millisecond + time.Nanosecond)
	assert.Equal(t, 600*time.Millisecond, lease.KeepUntil(end, c.Now()), "rounded up")

	c.StepWall(time.Hour)
	assert.Equal(t, 600*time.Millisecond, lease.KeepUntil(end, c.Now()), "after a jump of the wall clock")

	c.Advance(time.Second)
	assert.Zero(t, lease.KeepUntil(end, c.Now()), "after the hold")
}
