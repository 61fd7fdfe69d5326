// Package testmasters is empty. The tests of the adapters of versions 0.2 and 0.3 import it, and go mod tidy reads those tests. So without
// this package, tidy would fail in a module that upgrades the root module and keeps such an adapter.
package testmasters
