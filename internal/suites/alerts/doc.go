// Package alerts tests the Prometheus rules in docs/operate/observing.md. The tests need promtool,
// and have the build tag long.
package alerts
