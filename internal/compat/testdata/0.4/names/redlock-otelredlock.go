package names

import (
	"github.com/quorumlock/quorumlock/redlock"
	. "github.com/quorumlock/quorumlock/redlock/otelredlock"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
)

var _ func(metric.MeterProvider, trace.TracerProvider, ...Option) (*redlock.Trace, error) = New
var _ Option
var _ func(func(string) string) Option = WithClass
