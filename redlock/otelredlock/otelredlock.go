// Package otelredlock records metrics and spans of package redlock with OpenTelemetry.
//
//	trace, err := otelredlock.New(otel.GetMeterProvider(), otel.GetTracerProvider())
//	...
//	locks, err := redlock.Connect(ctx, urls, redlock.WithTrace(trace))
//
// # Metrics
//
//	redlock.acquire.duration   histogram, s              a call of Acquire, TryAcquire or Do, until it has the lock or fails
//	redlock.attempt.failures   counter, {attempt}        failed attempts; a call that waits makes many
//	redlock.hold.duration      histogram, s              from the grant to the end of the release
//	redlock.lost               counter, {lock}           locks that expired or were taken by another client before their release
//	redlock.stuck              counter, {report}         reports of a lock that will not end; at most one a minute for each lock
//	redlock.extend.failures    counter, {extension}      failed extensions
//	redlock.node.duration      histogram, s              the reply of one master to one request
//	redlock.stragglers         counter, {key}            keys that were deleted late, on a master that had not replied in time
//
// Attributes:
//
//   - error.type is the reason of a failure: held, no_quorum, expired, lost, released or _OTHER. Successes do not have it.
//   - redlock.node is the master's index in the list that the client was given.
//   - redlock.operation is acquire, confirm, extend, repair or release.
//   - redlock.outcome is granted, refused or failed.
//   - redlock.class is the class of the lock, see [WithClass]. Names of locks are not attributes of metrics, because their number has no limit.
//
// Every counter starts at 0: in [New], or with the first call for its class. redlock.stragglers starts with the first request to its master.
//
// The client does not wait for all masters. So redlock.node.duration has few replies of slow masters.
//
// # Spans
//
// The span redlock.acquire covers one call, and is a child of the caller's span. It has the name and the token of the lock. If the call
// failed, it has an event for each master that did not grant the last attempt. There are no spans for extensions and releases, because
// redlock does not know to which caller they belong.
//
// Spans contain the type of an error, but not its text, which may quote a server.
package otelredlock

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"github.com/quorumlock/quorumlock/redlock"
)

// scope names this package in OpenTelemetry.
const scope = "github.com/quorumlock/quorumlock/redlock/otelredlock"

// The attributes.
const (
	errorType = attribute.Key("error.type")
	class     = attribute.Key("redlock.class")
	name      = attribute.Key("redlock.name")
	token     = attribute.Key("redlock.token")
	operation = attribute.Key("redlock.operation")
	node      = attribute.Key("redlock.node")
	outcome   = attribute.Key("redlock.outcome")
)

// An Option changes the trace that [New] returns.
type Option func(*instruments)

// WithClass adds the attribute redlock.class to metrics and spans. f returns the class for the name of a lock, for example "invoice" for
// "invoice:4711". Use few classes, since each one is a separate time series. f may be called from several goroutines.
func WithClass(f func(name string) string) Option { return func(i *instruments) { i.class = f } }

type instruments struct {
	class  func(name string) string
	groups sync.Map // has a key for each group whose counters exist

	tracer                                 trace.Tracer
	acquire, hold, nodes                   metric.Float64Histogram
	attempts, lost, extensions, stragglers metric.Int64Counter
	stuck                                  metric.Int64Counter
}

// The bounds of the histograms, in seconds.
var (
	callBounds  = metric.WithExplicitBucketBoundaries(.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300)
	replyBounds = metric.WithExplicitBucketBoundaries(.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1)
)

// New returns a trace for redlock.WithTrace. Combine it with other traces by redlock.JoinTraces. Without a provider, which may be nil, there
// are no metrics or no spans. New fails if the meter provider refuses an instrument.
func New(meters metric.MeterProvider, tracers trace.TracerProvider, opts ...Option) (*redlock.Trace, error) {
	if meters == nil {
		meters = metricnoop.NewMeterProvider()
	}
	if tracers == nil {
		tracers = tracenoop.NewTracerProvider()
	}
	i := &instruments{tracer: tracers.Tracer(scope)}
	for _, opt := range opts {
		opt(i)
	}
	meter := meters.Meter(scope)
	var errs []error
	histogram := func(name, description string, bounds metric.HistogramOption) metric.Float64Histogram {
		h, err := meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), bounds)
		errs = append(errs, err)
		return h
	}
	counter := func(name, unit, description string) metric.Int64Counter {
		c, err := meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
		return c
	}
	i.acquire = histogram("redlock.acquire.duration", "Time until a call had its lock or failed.", callBounds)
	i.attempts = counter("redlock.attempt.failures", "{attempt}", "Failed attempts to acquire a lock.")
	i.hold = histogram("redlock.hold.duration", "Time from the grant of a lock to the end of its release.", callBounds)
	i.lost = counter("redlock.lost", "{lock}", "Locks that were lost before their release.")
	i.stuck = counter("redlock.stuck", "{report}", "Reports of a lock that keeps callers out, and will not end by itself.")
	i.extensions = counter("redlock.extend.failures", "{extension}", "Failed extensions.")
	i.nodes = histogram("redlock.node.duration", "Time until one master replied to one request.", replyBounds)
	i.stragglers = counter("redlock.stragglers", "{key}", "Keys that were deleted late, on a master that had not replied in time.")
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if i.class == nil {
		i.startAtZero()
	}
	return &redlock.Trace{
		Acquiring: i.acquiring,
		Refused: func(name string, err error) {
			i.attempts.Add(context.Background(), 1, i.attributes(name, errorType.String(typeOf(err))))
		},
		Released: func(name string, held time.Duration, err error) {
			i.hold.Record(context.Background(), held.Seconds(), i.attributes(name, failure(err)...))
		},
		Lost: func(name string, cause error) {
			i.lost.Add(context.Background(), 1, i.attributes(name, errorType.String(typeOf(cause))))
		},
		Stuck: func(name string, _ error) { i.stuck.Add(context.Background(), 1, i.attributes(name)) },
		ExtendFailed: func(name string, err error) {
			i.extensions.Add(context.Background(), 1, i.attributes(name, errorType.String(typeOf(err))))
		},
		//lint:ignore SA1019 programs may wrap this field
		NodeAnswered: func(op redlock.Op, name string, n int, took time.Duration, err error) {
			if i.isNew(name, n) {
				i.stragglers.Add(context.Background(), 0, i.attributes(name, node.Int(n)))
			}
			i.nodes.Record(context.Background(), took.Seconds(),
				i.attributes(name, operation.String(op.String()), node.Int(n), outcome.String(outcomeOf(err))))
		},
		CleanedUp: func(name string, n int) { i.stragglers.Add(context.Background(), 1, i.attributes(name, node.Int(n))) },
	}, nil
}

func (i *instruments) acquiring(ctx context.Context, lock string) func(redlock.Token, error) {
	if i.isNew(lock, noMaster) { // even without classes, because the global provider may have been set after New
		i.startAtZero(i.classOf(lock)...)
	}
	start := time.Now()
	attrs := append(i.classOf(lock), name.String(lock))
	ctx, span := i.tracer.Start(ctx, "redlock.acquire", trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attrs...))
	return func(granted redlock.Token, err error) {
		i.acquire.Record(ctx, time.Since(start).Seconds(), i.attributes(lock, failure(err)...))
		defer span.End()
		if err == nil {
			span.SetAttributes(token.Int64(granted))
			return
		}
		span.SetStatus(codes.Error, typeOf(err))
		span.SetAttributes(failure(err)...)
		var q *redlock.QuorumError
		if !errors.As(err, &q) {
			return
		}
		for _, refusal := range q.Masters() {
			span.AddEvent("redlock.node.not_granted", trace.WithAttributes(
				attribute.String("redlock.node.name", refusal.Master()), outcome.String(outcomeOf(refusal))))
		}
	}
}

// attributes returns the attributes of a measurement.
func (i *instruments) attributes(lock string, attrs ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributes(append(attrs, i.classOf(lock)...)...)
}

func (i *instruments) classOf(lock string) []attribute.KeyValue {
	if i.class == nil {
		return nil
	}
	return []attribute.KeyValue{class.String(i.class(lock))}
}

// failure returns the attribute for an error, or none for nil.
func failure(err error) []attribute.KeyValue {
	if err == nil {
		return nil
	}
	return []attribute.KeyValue{errorType.String(typeOf(err))}
}

// typeOf returns the error.type of an error. If the caller's context ended the wait, it is still the reason for the wait.
func typeOf(err error) string {
	switch {
	case errors.Is(err, redlock.ErrHeld):
		return "held"
	case errors.Is(err, redlock.ErrNoQuorum):
		return "no_quorum"
	case errors.Is(err, redlock.ErrExpired):
		return "expired"
	case errors.Is(err, redlock.ErrLost):
		return "lost"
	case errors.Is(err, redlock.ErrReleased):
		return "released"
	}
	return "_OTHER" // from the semantic conventions
}

// outcomeOf returns the redlock.outcome for the reply of a master.
func outcomeOf(err error) string {
	if err == nil {
		return "granted"
	}
	if node := new(redlock.MasterError); errors.As(err, &node) && node.Refused() {
		return "refused"
	}
	return "failed"
}
