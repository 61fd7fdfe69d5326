//go:build long

package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestStepClockProvesItsEffect(t *testing.T) {
	testenv.Compiler(t)
	for reply, want := range map[string]error{
		`{\"time_us\":$(date +%s)000000}`: nil,
		`{\"time_us\":1}`:                 masters.ErrNoEffect,
		`{\"error\":\"the reason\"}`:      masters.ErrUnsupported,
	} {
		t.Run(reply, func(t *testing.T) {
			p := newPool(t, 1, ready+`while read request; do echo "`+reply+`"; done`)
			c := mustTake(t, p)
			defer func() { must(t, p.Return(c)) }()
			server := c.Servers[0]
			_, err := server.StepClock(bounded(t), time.Hour)
			if want != nil {
				testenv.ErrorIs(t, err, want)
				return
			}
			must(t, errors.Join(err, server.Kill(t.Context()), server.Restart(t.Context())))
			if now, err := server.time(t.Context()); err != nil || time.Until(now) < time.Minute {
				t.Errorf("after a restart its clock shows %v, %v", now, err)
			}
		})
	}
}
