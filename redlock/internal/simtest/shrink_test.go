package simtest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/verify"
)

// This file shrinks a failing plan, so that its trace shows only what the failure needs.

// shrink removes callers, faults and options from a failing plan, as long as the same checker still
// fails.
func shrink(t *testing.T, smallest plan.Plan, f *verify.Failure) (plan.Plan, *verify.Failure) {
	// try keeps a change if the failure remains.
	try := func(change func(*plan.Plan)) {
		candidate := smallest.Clone()
		change(&candidate)
		if candidate.String() == smallest.String() {
			return
		}
		again := runWithFlags(t, candidate).Failure
		if again != nil && again.Checker == f.Checker {
			smallest, f = candidate, again
		}
	}

	usesOtherLocks := func(c plan.CallerSpec) bool { return !slices.Contains(c.Names(), f.Lock) }
	for range 3 { // a race may need several runs
		try(func(p *plan.Plan) { p.Callers = slices.DeleteFunc(p.Callers, usesOtherLocks) })
	}
	// The loops that delete run backward, so that the remaining indexes stay valid.
	for i := range slices.Backward(smallest.Callers) {
		try(func(p *plan.Plan) { p.Callers = slices.Delete(p.Callers, i, i+1) })
	}
	for i := range slices.Backward(smallest.Faults) {
		try(func(p *plan.Plan) { p.Faults = slices.Delete(p.Faults, i, i+1) })
	}
	for i := range smallest.Faults {
		if smallest.Faults[i].Aim != nil {
			try(func(p *plan.Plan) {
				p.Faults[i].Aim = &plan.Aim{Client: p.Faults[i].Aim.Client, Step: p.Faults[i].Aim.Step}
			})
		}
	}
	for i := range slices.Backward(smallest.Clients) {
		try(func(p *plan.Plan) { p.RemoveIdleClient(i) })
	}
	for i := range smallest.Masters {
		try(func(p *plan.Plan) { p.Masters[i] = plan.ClockSpec{} })
	}

	for _, name := range optionalClientFields {
		try(func(p *plan.Plan) { clearField(p.Clients, name) })
	}
	for _, name := range optionalCallerFields {
		try(func(p *plan.Plan) { clearField(p.Callers, name) })
	}
	try(func(p *plan.Plan) { p.Rejoin = 0 })
	return smallest, f
}

// The fields of ClientSpec and CallerSpec that shrink tries to clear.
var (
	optionalClientFields = []string{
		"Retry", "Retention", "DriftFactor", "Shared", "OtherLibraries",
		"Cold", "Idle", "Starts", "GoRedis", "Clock", "Limit",
	}
	optionalCallerFields = []string{
		"Again", "Deadline", "Linger", "Extends", "Fails", "Reenters", "End",
		"MinHold", "MaxWait", "AutoExtend", "OneEntry", "Background", "Traced", "Crowd",
	}
)

// clearField zeroes the named field in each struct of list.
func clearField[T any](list []T, name string) {
	for i := range list {
		reflect.ValueOf(&list[i]).Elem().FieldByName(name).SetZero()
	}
}
