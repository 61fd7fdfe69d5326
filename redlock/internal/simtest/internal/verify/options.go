package verify

import (
	"cmp"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file turns the settings of a plan into the options of its clients and calls.

// An optionList collects the options whose values are not zero, and counts each toward the coverage.
type optionList struct {
	run     *run
	options []redlock.Option
}

// add appends option(value) to the list, unless value is zero.
func add[T comparable](list *optionList, option func(T) redlock.Option, value T) {
	var zero T
	if value != zero {
		list.options = append(list.options, use(list.run, option)(value))
	}
}

// addIf appends an option without arguments, if it is wanted.
func (list *optionList) addIf(wanted bool, option func() redlock.Option) {
	if wanted {
		list.options = append(list.options, use(list.run, option)())
	}
}

// clientOptions returns the options with which the client is created.
func (r *run) clientOptions(c *plan.ClientSpec) []redlock.Option {
	list := &optionList{run: r}
	add(list, redlock.WithTTL, c.TTL)
	add(list, redlock.WithQuorum, c.Quorum)
	add(list, redlock.WithFenceRetention, c.Retention)
	add(list, redlock.WithDriftFactor, c.DriftFactor)
	add(list, redlock.WithRejoinDelay, r.plan.Rejoin)
	list.addIf(c.Shared, redlock.WithShared)
	list.addIf(c.OtherLibraries, redlock.WithOtherLibraries)

	add(list, redlock.WithMasterTimeout, c.Timeout)

	if c.Retry > 0 {
		list.options = append(list.options, use(r, redlock.WithRetry)(redlock.DefaultRetryMin, c.Retry))
	}
	return list.options
}

// callerOptions returns the options that the plan specifies for a call.
func (r *run) callerOptions(c *call) []redlock.Option {
	list := &optionList{run: r}
	list.addIf(c.process.Shared, redlock.WithExclusive)
	list.addIf(c.Shared, redlock.WithShared)
	list.addIf(c.Background, redlock.WithBackgroundRelease)
	list.addIf(c.Reenters, redlock.WithReentrant)
	add(list, redlock.WithSlots, c.Slots)
	add(list, redlock.WithTTL, c.TTL)
	add(list, redlock.WithMinHold, c.MinHold)
	add(list, redlock.WithAutoExtend, c.ExtendLimit())
	// The option is omitted if the plan asks for the default, so that the checkers cover it.
	defaultWait := redlock.NoLimit
	if c.MinHold > 0 && c.Call != plan.CallLead {
		defaultWait = c.MinHold / 2
	}
	if wait := max(cmp.Or(c.MaxWait, redlock.NoLimit), 0); wait != defaultWait {
		list.options = append(list.options, use(r, redlock.WithMaxWait)(wait))
	}
	return list.options
}

// options returns the options of a call, including the owner and the trace that the recorder needs.
func (r *run) options(c *call) []redlock.Option {
	trace := r.recorder.checkingTrace(c)
	return append(r.callerOptions(c), use(r, redlock.WithOwner)(c.owner), use(r, redlock.WithTrace)(trace))
}
