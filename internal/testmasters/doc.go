// Package testmasters is intentionally empty. The adapter tests in versions 0.2 and 0.3 import it,
// and go mod tidy loads those tests. Without this package, tidy would fail in a module that
// upgrades the root module but keeps one of those adapters.
package testmasters
