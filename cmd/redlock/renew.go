package main

import (
	"cmp"
	"crypto/tls"
	"os"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/redlock"
)

// Passwords and certificates may be rotated while redlock is running, so their files are reread for
// every new connection.

// renewCredentials makes new connections use the current username and password. The set of masters
// does not change.
func (f *masterFlags) renewCredentials(o *redis.Options, list masterList, filePassword string) {
	if f.file == "" && f.passwordFile == "" {
		return
	}
	current := renewed(list, f.readList, f.file)
	password := renewed(filePassword, f.readPassword, f.passwordFile)
	first := *o
	o.CredentialsProvider = func() (string, string) {
		for _, url := range current().urls {
			if latest, err := redlock.ParseURL(url); err == nil && latest.Addr == first.Addr {
				return latest.Username, cmp.Or(latest.Password, password())
			}
		}
		return first.Username, first.Password
	}
}

// setDialer makes new connections use the current certificates. As with [redlock.Connect], the
// dialer moves past an unresponsive IP address within the short dial timeout.
func (f *masterFlags) setDialer(o *redis.Options) {
	dial.Dialer{Timeout: o.DialTimeout, TLS: f.renewedTLS(o.TLSConfig)}.Apply(o)
}

// renewedTLS returns a function that yields a TLS configuration with the current certificates, or
// nil if TLS is not in use.
func (f *masterFlags) renewedTLS(first *tls.Config) func() *tls.Config {
	if first == nil || f.ca == "" && f.cert == "" {
		return func() *tls.Config { return first }
	}
	certificates := renewed(first, f.readTLS, f.ca, f.cert, f.key)
	return func() *tls.Config {
		latest := certificates()
		config := first.Clone()
		config.RootCAs, config.Certificates = latest.RootCAs, latest.Certificates
		return config
	}
}

// renewed returns a function that reloads a value from files by calling read. While a file is
// missing or partially written, the function returns the last good value.
func renewed[T any](first T, read func() (T, error), files ...string) func() T {
	var last atomic.Pointer[T]
	last.Store(&first)
	return func() T {
		if canReadAgain(files) {
			if value, err := read(); err == nil {
				last.Store(&value)
			}
		}
		return *last.Load()
	}
}

// canReadAgain reports whether all the named files are regular files. Rereading a pipe would block
// or return nothing.
func canReadAgain(files []string) bool {
	for _, file := range files {
		if info, err := os.Stat(file); file != "" && (err != nil || !info.Mode().IsRegular()) {
			return false
		}
	}
	return true
}
