package otelredlock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/otelredlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A fixture has locks, and the metrics and spans that their client records.
type fixture struct {
	locks   *redlocktest.Locks
	reader  *sdkmetric.ManualReader
	spans   *tracetest.SpanRecorder
	tracers *sdktrace.TracerProvider
}

func newFixture(t *testing.T, opts ...otelredlock.Option) *fixture {
	t.Helper()
	f := &fixture{reader: sdkmetric.NewManualReader(), spans: tracetest.NewSpanRecorder()}
	f.tracers = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(f.spans))
	trace, err := otelredlock.New(sdkmetric.NewMeterProvider(sdkmetric.WithReader(f.reader)), f.tracers, opts...)
	require.NoError(t, err)
	f.locks = redlocktest.New(t, redlock.WithTTL(time.Minute), redlock.WithTrace(trace))
	return f
}

// Metrics are cumulative, so each phase adds to want, which counts the measurements of each series.
// A series is written as "name unit {attributes}".
func TestTraceRecordsMetrics(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()

	// A lock is granted, refused to a second caller, and released.
	l, err := f.locks.Acquire(ctx, "invoice:1")
	require.NoError(t, err)
	_, err = f.locks.TryAcquire(ctx, "invoice:1")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, l.Extend(ctx))
	require.NoError(t, l.Release(ctx))
	want := map[string]int{
		"redlock.acquire.duration s {}":                        1,
		"redlock.acquire.duration s {error.type=held}":         1,
		"redlock.attempt.failures {attempt} {error.type=held}": 1,
		"redlock.hold.duration s {}":                           1,
	}
	f.assertMeasured(t, want)

	// A lock cannot be extended, and is lost.
	l, err = f.locks.Acquire(ctx, "invoice:2")
	require.NoError(t, err)
	f.locks.Stop()
	require.ErrorIs(t, l.Extend(ctx), redlock.ErrNoQuorum)
	f.locks.Start()
	f.locks.Steal("invoice:2")
	require.ErrorIs(t, l.Release(ctx), redlock.ErrLost)
	want["redlock.acquire.duration s {}"] = 2
	want["redlock.lost {lock} {error.type=lost}"] = 1
	want["redlock.extend.failures {extension} {error.type=no_quorum}"] = 1
	want["redlock.hold.duration s {error.type=lost}"] = 1
	f.assertMeasured(t, want)

	// An attempt finds no quorum.
	stopped := []int{0, 1, 2} // three of the five masters
	f.locks.Stop(stopped...)
	_, err = f.locks.TryAcquire(ctx, "invoice:3")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	want["redlock.acquire.duration s {error.type=no_quorum}"] = 1
	want["redlock.attempt.failures {attempt} {error.type=no_quorum}"] = 1
	f.assertMeasured(t, want)

	// The phases above have also recorded the replies of each master, but no lock name.
	got := f.measured(t)
	assertRepliesRecorded(t, got, stopped)
	for series := range got {
		assert.NotContains(t, series, "invoice", "a lock name must not be an attribute")
	}
}

// A monitoring system sees the first failure as an increase only if the counter was exported before it.
func TestCountersStartAtZero(t *testing.T) {
	const noClass = ""
	newFixture(t).assertCountersAreZero(t, noClass)
}

func TestCountersOfAClassStartAtZeroWithItsFirstLock(t *testing.T) {
	f := newFixture(t, otelredlock.WithClass(strings.ToUpper)) // the lock "a" has the class "A"
	for _, name := range []string{"a", "b"} {
		_, err := f.locks.Acquire(t.Context(), name)
		require.NoError(t, err)
		f.assertCountersAreZero(t, ",redlock.class="+strings.ToUpper(name))
	}

	// The counter of keys that were deleted late exists per master, from its first reply on. That reply
	// may arrive after Acquire has returned. Master 2 is an arbitrary choice.
	testenv.Eventually(t, "the counter of stragglers is 0", func() bool {
		n, ok := f.measured(t)["redlock.stragglers {key} {redlock.class=B,redlock.node=2}"]
		return ok && n == 0
	})
}

// A lock counts as stuck if its key has more than a day to live, and MaxTTL is a year. A waiter first
// checks after 5 s and reports at most once a minute, so a wait of 30 s yields one report.
func TestTraceCountsAStuckLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const series = "redlock.stuck {report} {}"
		f := newFixture(t)
		initial := f.measured(t)
		assert.Contains(t, initial, series)
		assert.Zero(t, initial[series])

		_, err := f.locks.NewClient().Acquire(t.Context(), "a", redlock.WithTTL(redlock.MaxTTL))
		require.NoError(t, err)
		_, err = f.locks.Acquire(t.Context(), "a", redlock.WithMaxWait(30*time.Second))

		require.ErrorIs(t, err, redlock.ErrHeld)
		assert.Equal(t, 1, f.measured(t)[series])
	})
}

func TestTraceRecordsEachRunOfAJobByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, cancel := context.WithTimeout(t.Context(), 55*time.Second)
		defer cancel()

		err := f.locks.Every(ctx, "report", 10*time.Second, 0, func(_ context.Context, due time.Time) error {
			switch due.Second() {
			case 20:
				return errors.New("no such customer")
			case 30:
				time.Sleep(21 * time.Second) // past the whole next period
			}
			return nil
		})

		require.ErrorIs(t, err, context.DeadlineExceeded)
		jobs := f.measured(t)
		maps.DeleteFunc(jobs, func(series string, _ int) bool { return !strings.HasPrefix(series, "redlock.job") })
		assert.Equal(t, map[string]int{
			"redlock.job.duration s {redlock.name=report}":                    3,
			"redlock.job.duration s {error.type=_OTHER,redlock.name=report}":  1,
			"redlock.job.duration s {error.type=held,redlock.name=report}":    1,
			"redlock.job.duration s {error.type=not_run,redlock.name=report}": 1,
		}, jobs)
	})
}

func TestWithClassAddsAnAttribute(t *testing.T) {
	f := newFixture(t, otelredlock.WithClass(func(name string) string {
		class, _, _ := strings.Cut(name, ":")
		return class
	}))

	for _, name := range []string{"invoice:1", "invoice:2", "account:1"} {
		require.NoError(t, f.locks.Do(t.Context(), name, func(context.Context, *redlock.Lock) error { return nil }))
	}

	f.assertMeasured(t, map[string]int{
		"redlock.acquire.duration s {redlock.class=invoice}": 2,
		"redlock.acquire.duration s {redlock.class=account}": 1,
		"redlock.hold.duration s {redlock.class=invoice}":    2,
		"redlock.hold.duration s {redlock.class=account}":    1,
	})
}

func TestTraceRecordsASpanForEachAcquisition(t *testing.T) {
	f := newFixture(t)
	ctx, caller := f.tracers.Tracer("test").Start(t.Context(), "caller")

	// One acquisition succeeds.
	l, err := f.locks.Acquire(ctx, "lock")
	require.NoError(t, err)

	// Another is refused, and keeps waiting until it is canceled.
	const minWait = 10 * time.Millisecond
	f.locks.Steal("held") // gives the lock to another process
	waiting, cancel := context.WithCancel(ctx)
	began := time.Now()
	acquired := make(chan error)
	go func() {
		_, err := f.locks.Acquire(waiting, "held")
		acquired <- err
	}()
	testenv.Eventually(t, "an attempt is refused", func() bool {
		return f.measured(t)["redlock.attempt.failures {attempt} {error.type=held}"] > 0
	})
	time.Sleep(minWait)
	cancel()
	require.Error(t, <-acquired)
	require.NoError(t, l.Release(ctx))
	caller.End()

	// The spans are listed in the order in which they ended.
	ended := f.spans.Ended()
	require.Len(t, ended, 3, "two acquisitions and their caller")
	granted, failed := ended[0], ended[1]
	for i, span := range []sdktrace.ReadOnlySpan{granted, failed} {
		assert.Equal(t, "redlock.acquire", span.Name(), "span %d", i)
		assert.Equal(t, caller.SpanContext().SpanID(), span.Parent().SpanID(), "the parent of span %d", i)
	}

	assert.Contains(t, granted.Attributes(), attribute.String("redlock.name", "lock"))
	assert.Contains(t, granted.Attributes(), attribute.Int64("redlock.token", l.Token()))
	assert.Equal(t, codes.Unset, granted.Status().Code)
	assert.Empty(t, granted.Events())

	// The failed acquisition's span has the masters' refusals as events.
	assert.Contains(t, failed.Attributes(), attribute.String("error.type", "held"))
	assert.Equal(t, codes.Error, failed.Status().Code)
	assert.GreaterOrEqual(t, countRefusals(failed), 2, "refusals in %v", failed.Events())

	// The span covers the whole wait.
	took := failed.EndTime().Sub(failed.StartTime())
	assert.GreaterOrEqual(t, took, minWait)
	assert.LessOrEqual(t, took, time.Since(began))
}

// A callback would replace the client's default log, and these events have no metric of their own.
func TestNewKeepsTheDefaultLogOfOutagesAndMasters(t *testing.T) {
	trace, err := otelredlock.New(nil, nil)

	require.NoError(t, err)
	assert.Nil(t, trace.Outage)
	assert.Nil(t, trace.MasterUnfit)
	assert.Nil(t, trace.MasterWarning)
	assert.Nil(t, trace.OtherList)
}

func TestNewWorksWithoutProviders(t *testing.T) {
	trace, err := otelredlock.New(nil, nil)
	require.NoError(t, err)
	client := redlocktest.New(t, redlock.WithTrace(redlock.JoinTraces(trace)))

	err = client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return nil })

	assert.NoError(t, err)
}

// measured returns the number of measurements by "name unit {attributes}". It also checks that
// durations are in seconds: no series of these tests adds up to more than a minute.
func (f *fixture) measured(t *testing.T) map[string]int {
	t.Helper()
	var all metricdata.ResourceMetrics
	require.NoError(t, f.reader.Collect(context.Background(), &all))

	got := map[string]int{}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					assert.GreaterOrEqual(t, p.Sum, 0.0, m.Name)
					assert.LessOrEqual(t, p.Sum, time.Minute.Seconds(), "%s must be in seconds", m.Name)
					got[seriesOf(m, p.Attributes)] += int(p.Count)
				}
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					got[seriesOf(m, p.Attributes)] += int(p.Value)
				}
			default:
				assert.Failf(t, "unexpected type of metric", "%s is a %T", m.Name, data)
			}
		}
	}
	return got
}

// seriesOf returns a key for the result of measured.
func seriesOf(m metricdata.Metrics, attributes attribute.Set) string {
	return fmt.Sprintf("%s %s {%s}", m.Name, m.Unit, attributes.Encoded(attribute.DefaultEncoder()))
}

// assertMeasured compares all series that are not zero. It ignores the replies of single masters, because the
// number of replies that the client waits for varies.
func (f *fixture) assertMeasured(t *testing.T, want map[string]int) {
	t.Helper()
	got := f.measured(t)
	maps.DeleteFunc(got, func(series string, n int) bool {
		return n == 0 || strings.HasPrefix(series, "redlock.node.duration")
	})
	assert.Equal(t, want, got)
}

// replySeries returns the series of one master's replies, as a key for the result of measured.
func replySeries(master int, op, outcome string) string {
	const format = "redlock.node.duration s {redlock.node=%d,redlock.operation=%s,redlock.outcome=%s}"
	return fmt.Sprintf(format, master, op, outcome)
}

// assertRepliesRecorded checks that got has a grant from each master, one failed acquisition from each
// stopped master, and the refusals of an attempt on a held lock.
func assertRepliesRecorded(t *testing.T, got map[string]int, stopped []int) {
	t.Helper()
	for master := range redlocktest.Masters {
		granted := 0
		for _, op := range []string{"acquire", "confirm", "extend", "repair", "release"} {
			granted += got[replySeries(master, op, "granted")]
		}
		assert.NotZero(t, granted, "grants of master %d in %v", master, got)
	}
	for _, master := range stopped {
		assert.Equal(t, 1, got[replySeries(master, "acquire", "failed")], "failures of the stopped master %d", master)
	}

	refused := 0
	for key, n := range got {
		if strings.HasSuffix(key, "redlock.operation=acquire,redlock.outcome=refused}") {
			refused += n
		}
	}
	assert.GreaterOrEqual(t, refused, 2, "refusals in %v", got)
}

// assertCountersAreZero checks that the failure counters exist, and are zero. class is appended to each
// counter's attributes.
func (f *fixture) assertCountersAreZero(t *testing.T, class string) {
	t.Helper()
	got := f.measured(t)
	formats := []string{
		"redlock.lost {lock} {error.type=expired%s}",
		"redlock.lost {lock} {error.type=lost%s}",
		"redlock.attempt.failures {attempt} {error.type=no_quorum%s}",
		"redlock.extend.failures {extension} {error.type=no_quorum%s}",
	}
	for _, format := range formats {
		series := fmt.Sprintf(format, class)
		assert.Contains(t, got, series)
		assert.Zero(t, got[series], series)
	}
}

// countRefusals returns how many of a span's events are a master's refusal.
func countRefusals(span sdktrace.ReadOnlySpan) int {
	refused := 0
	for _, event := range span.Events() {
		if slices.Contains(event.Attributes, attribute.String("redlock.outcome", "refused")) {
			refused++
		}
	}
	return refused
}

func TestTraceRecordsOnlyTheLastRunOfAPeriodWithRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Minute)
		defer cancel()

		err := f.locks.Every(ctx, "report", time.Hour, 0, func(_ context.Context, due time.Time) error {
			if due.Hour() == 1 && time.Since(due) > time.Second {
				return nil
			}
			return errors.New("the database is down")
		}, redlock.WithJobRetries(2))

		require.ErrorIs(t, err, context.DeadlineExceeded)
		jobs := f.measured(t)
		maps.DeleteFunc(jobs, func(series string, _ int) bool { return !strings.HasPrefix(series, "redlock.job") })
		assert.Equal(t, map[string]int{
			"redlock.job.duration s {redlock.name=report}":                   1,
			"redlock.job.duration s {error.type=_OTHER,redlock.name=report}": 1,
		}, jobs)
	})
}
