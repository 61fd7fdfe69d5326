// Package alerts tests the Prometheus rules in docs/operate/observing.md. The tests need promtool,
// and are behind the "outside" build tag. Run them with "make test-outside".
package alerts
