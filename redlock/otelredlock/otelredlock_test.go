package otelredlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/otelredlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var must, mustBe = testenv.NoError, testenv.ErrorIs

// A setup has locks, and the metrics and spans that their client records.
type setup struct {
	locks   *redlocktest.Locks
	reader  *sdkmetric.ManualReader
	spans   *tracetest.SpanRecorder
	tracers *sdktrace.TracerProvider
}

func newSetup(t *testing.T, opts ...otelredlock.Option) *setup {
	t.Helper()
	s := &setup{reader: sdkmetric.NewManualReader(), spans: tracetest.NewSpanRecorder()}
	s.tracers = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(s.spans))
	trace, err := otelredlock.New(sdkmetric.NewMeterProvider(sdkmetric.WithReader(s.reader)), s.tracers, opts...)
	must(t, err)
	s.locks = redlocktest.New(t, redlock.WithTTL(time.Minute), redlock.WithTrace(trace))
	return s
}

// measured returns the number of measurements by "name unit {attributes}".
func (s *setup) measured(t *testing.T) map[string]int {
	t.Helper()
	var all metricdata.ResourceMetrics
	must(t, s.reader.Collect(context.Background(), &all))
	got := map[string]int{}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			add := func(set attribute.Set, n int) {
				got[fmt.Sprintf("%s %s {%s}", m.Name, m.Unit, set.Encoded(attribute.DefaultEncoder()))] += n
			}
			switch data := m.Data.(type) {
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					if p.Sum < 0 || p.Sum > 60 {
						t.Errorf("%s: %v seconds", m.Name, p.Sum)
					}
					add(p.Attributes, int(p.Count))
				}
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					add(p.Attributes, int(p.Value))
				}
			default:
				t.Errorf("%s is a %T", m.Name, data)
			}
		}
	}
	return got
}

// assertMeasured compares the measurements, except the replies of single masters: how many the client waits for is random.
func (s *setup) assertMeasured(t *testing.T, want map[string]int) {
	t.Helper()
	got := s.measured(t)
	for key, n := range got {
		if !strings.HasPrefix(key, "redlock.node.duration") && n != want[key] {
			t.Errorf("%s: %d, want %d", key, n, want[key])
		}
	}
	for key, n := range want {
		if got[key] != n {
			t.Errorf("%s: %d, want %d", key, got[key], n)
		}
	}
}

func TestTraceRecordsMetrics(t *testing.T) {
	s := newSetup(t)
	ctx := t.Context()
	l, err := s.locks.Acquire(ctx, "invoice:1")
	must(t, err)
	if _, err := s.locks.TryAcquire(ctx, "invoice:1"); err == nil {
		t.Fatal("it was granted twice")
	}
	must(t, l.Extend(ctx))
	must(t, l.Release(ctx))
	want := map[string]int{
		"redlock.acquire.duration s {}":                        1,
		"redlock.acquire.duration s {error.type=held}":         1,
		"redlock.attempt.failures {attempt} {error.type=held}": 1,
		"redlock.hold.duration s {}":                           1,
	}
	s.assertMeasured(t, want)

	l, err = s.locks.Acquire(ctx, "invoice:2")
	must(t, err)
	s.locks.Stop()
	mustBe(t, l.Extend(ctx), redlock.ErrNoQuorum)
	s.locks.Start()
	s.locks.Steal("invoice:2")
	mustBe(t, l.Release(ctx), redlock.ErrLost)
	want["redlock.acquire.duration s {}"] = 2
	want["redlock.lost {lock} {error.type=lost}"] = 1
	want["redlock.extend.failures {extension} {error.type=no_quorum}"] = 1
	want["redlock.hold.duration s {error.type=lost}"] = 1
	s.assertMeasured(t, want)

	s.locks.Stop(0, 1, 2)
	if _, err := s.locks.TryAcquire(ctx, "invoice:3"); err == nil {
		t.Fatal("it was granted without a quorum")
	}
	want["redlock.acquire.duration s {error.type=no_quorum}"] = 1
	want["redlock.attempt.failures {attempt} {error.type=no_quorum}"] = 1
	s.assertMeasured(t, want)

	got := s.measured(t)
	for master := range redlocktest.Masters {
		granted := 0
		for _, op := range []string{"acquire", "confirm", "extend", "repair", "release"} {
			granted += got[fmt.Sprintf("redlock.node.duration s {redlock.node=%d,redlock.operation=%s,redlock.outcome=granted}", master, op)]
		}
		if granted == 0 {
			t.Errorf("master %d never granted: %v", master, got)
		}
	}
	for master := range 3 {
		failed := fmt.Sprintf("redlock.node.duration s {redlock.node=%d,redlock.operation=acquire,redlock.outcome=failed}", master)
		if got[failed] != 1 {
			t.Errorf("%s: %d", failed, got[failed])
		}
	}
	refused := 0
	for key, n := range got {
		if strings.HasSuffix(key, "redlock.operation=acquire,redlock.outcome=refused}") {
			refused += n
		}
		if strings.Contains(key, "invoice") {
			t.Errorf("a lock's name is an attribute: %s", key)
		}
	}
	if refused < 2 {
		t.Errorf("%d refusals of masters were recorded: %v", refused, got)
	}
}

func TestCountersStartAtZero(t *testing.T) {
	check := func(s *setup, class string) {
		got := s.measured(t)
		for _, series := range []string{
			"redlock.lost {lock} {error.type=expired", "redlock.lost {lock} {error.type=lost",
			"redlock.attempt.failures {attempt} {error.type=no_quorum", "redlock.extend.failures {extension} {error.type=no_quorum",
		} {
			if n, ok := got[series+class+"}"]; !ok || n != 0 {
				t.Errorf("%s%s} is not 0: %v", series, class, got)
			}
		}
	}
	check(newSetup(t), "")

	s := newSetup(t, otelredlock.WithClass(strings.ToUpper))
	for _, name := range []string{"a", "b"} {
		_, err := s.locks.Acquire(t.Context(), name)
		must(t, err)
		check(s, ",redlock.class="+strings.ToUpper(name))
	}
	testenv.Eventually(t, "the counter of stragglers is 0", func() bool {
		n, ok := s.measured(t)["redlock.stragglers {key} {redlock.class=B,redlock.node=2}"]
		return ok && n == 0
	})
}

func TestTraceCountsAStuckLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const series = "redlock.stuck {report} {}"
		s := newSetup(t)
		if n, ok := s.measured(t)[series]; !ok || n != 0 {
			t.Error("the counter does not start at 0")
		}
		_, err := s.locks.NewClient().Acquire(t.Context(), "a", redlock.WithTTL(redlock.MaxTTL))
		must(t, err)
		_, err = s.locks.Acquire(t.Context(), "a", redlock.WithMaxWait(30*time.Second))
		mustBe(t, err, redlock.ErrHeld)
		if n := s.measured(t)[series]; n != 1 {
			t.Errorf("%d reports", n)
		}
	})
}

func TestWithClassAddsAnAttribute(t *testing.T) {
	s := newSetup(t, otelredlock.WithClass(func(name string) string {
		class, _, _ := strings.Cut(name, ":")
		return class
	}))
	for _, name := range []string{"invoice:1", "invoice:2", "account:1"} {
		must(t, s.locks.Do(t.Context(), name, func(context.Context, *redlock.Lock) error { return nil }))
	}
	s.assertMeasured(t, map[string]int{
		"redlock.acquire.duration s {redlock.class=invoice}": 2, "redlock.acquire.duration s {redlock.class=account}": 1,
		"redlock.hold.duration s {redlock.class=invoice}": 2, "redlock.hold.duration s {redlock.class=account}": 1,
	})
}

func TestTraceRecordsASpanForEachAcquisition(t *testing.T) {
	s := newSetup(t)
	ctx, caller := s.tracers.Tracer("test").Start(t.Context(), "caller")
	l, err := s.locks.Acquire(ctx, "lock")
	must(t, err)
	s.locks.Steal("held")
	waiting, cancel := context.WithCancel(ctx)
	began := time.Now()
	acquired := make(chan error)
	go func() {
		_, err := s.locks.Acquire(waiting, "held")
		acquired <- err
	}()
	for s.measured(t)["redlock.attempt.failures {attempt} {error.type=held}"] == 0 {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(10 * time.Millisecond)
	cancel()
	if <-acquired == nil {
		t.Fatal("it was granted twice")
	}
	must(t, l.Release(ctx))
	caller.End()

	ended := s.spans.Ended()
	if len(ended) != 3 {
		t.Fatalf("%d spans", len(ended))
	}
	for i, span := range ended[:2] {
		if span.Name() != "redlock.acquire" || span.Parent().SpanID() != caller.SpanContext().SpanID() {
			t.Errorf("span %d is %q, and not a child of the caller's span", i, span.Name())
		}
	}
	granted, failed := ended[0], ended[1]
	if !slices.Contains(granted.Attributes(), attribute.String("redlock.name", "lock")) ||
		!slices.Contains(granted.Attributes(), attribute.Int64("redlock.token", int64(l.Token()))) ||
		granted.Status().Code != codes.Unset || len(granted.Events()) > 0 {
		t.Errorf("the grant has %v, %v, %v", granted.Attributes(), granted.Status(), granted.Events())
	}
	if !slices.Contains(failed.Attributes(), attribute.String("error.type", "held")) || failed.Status().Code != codes.Error {
		t.Errorf("the failure has %v, %v", failed.Attributes(), failed.Status())
	}
	refused := 0
	for _, event := range failed.Events() {
		if slices.Contains(event.Attributes, attribute.String("redlock.outcome", "refused")) {
			refused++
		}
	}
	if refused < 2 {
		t.Errorf("%d masters refused: %v", refused, failed.Events())
	}
	if took := failed.EndTime().Sub(failed.StartTime()); took < 10*time.Millisecond || took > time.Since(began) {
		t.Errorf("the wait took %v", took)
	}
}

func TestNewWorksWithoutProviders(t *testing.T) {
	trace, err := otelredlock.New(nil, nil)
	must(t, err)
	client := redlocktest.New(t, redlock.WithTrace(redlock.JoinTraces(trace)))
	must(t, client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return nil }))
}
