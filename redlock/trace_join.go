package redlock

import "context"

// JoinTraces returns a [Trace] that calls the given traces in order. Nil traces are ignored.
func JoinTraces(traces ...*Trace) *Trace {
	joined := new(Trace)
	for _, t := range traces {
		if t == nil {
			continue
		}
		joined = &Trace{
			Acquiring:      joinAcquiring(joined.Acquiring, t.Acquiring),
			RoundStarted:   join2(joined.RoundStarted, t.RoundStarted),
			MasterAnswered: join5(joined.MasterAnswered, t.MasterAnswered),
			Granted:        join3(joined.Granted, t.Granted),
			Refused:        join2(joined.Refused, t.Refused),
			Extended:       join2(joined.Extended, t.Extended),
			ExtendFailed:   join2(joined.ExtendFailed, t.ExtendFailed),
			Lost:           join2(joined.Lost, t.Lost),
			Released:       join3(joined.Released, t.Released),
			CleanedUp:      join2(joined.CleanedUp, t.CleanedUp),
			LeadFailed:     join2(joined.LeadFailed, t.LeadFailed),
			Job:            join4(joined.Job, t.Job),
			Outage:         join2(joined.Outage, t.Outage),
			OtherList:      join2(joined.OtherList, t.OtherList),
			Stuck:          join2(joined.Stuck, t.Stuck),
			MasterUnfit:    join2(joined.MasterUnfit, t.MasterUnfit),
			MasterWarning:  join2(joined.MasterWarning, t.MasterWarning),
		}
	}
	return joined
}

// An acquiringFunc is a [Trace].Acquiring callback.
type acquiringFunc = func(context.Context, string) func(Token, error)

// joinAcquiring returns a [Trace].Acquiring callback that calls f and g and combines the done
// functions they return.
func joinAcquiring(f, g acquiringFunc) acquiringFunc {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(ctx context.Context, name string) func(Token, error) {
		return join2(f(ctx, name), g(ctx, name))
	}
}

// join2 returns a callback that calls f and then g. Either may be nil, and the result is nil if
// both are. join3 to join5 do the same for more arguments.
func join2[A, B any](f, g func(A, B)) func(A, B) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B) { f(a, b); g(a, b) }
}

func join3[A, B, C any](f, g func(A, B, C)) func(A, B, C) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B, c C) { f(a, b, c); g(a, b, c) }
}

func join4[A, B, C, D any](f, g func(A, B, C, D)) func(A, B, C, D) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B, c C, d D) { f(a, b, c, d); g(a, b, c, d) }
}

func join5[A, B, C, D, E any](f, g func(A, B, C, D, E)) func(A, B, C, D, E) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B, c C, d D, e E) { f(a, b, c, d, e); g(a, b, c, d, e) }
}

// either returns g if second is true, and f otherwise.
func either[F any](f, g F, second bool) F {
	if second {
		return g
	}
	return f
}

// firstNonNil returns the first callback that is not nil, like [cmp.Or], which cannot compare
// functions.
func firstNonNil[A any](callbacks ...func(A, error)) func(A, error) {
	for _, f := range callbacks {
		if f != nil {
			return f
		}
	}
	return nil
}
