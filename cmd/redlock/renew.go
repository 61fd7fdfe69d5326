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

// A process may outlive its passwords and certificates. So each new connection reads their files again.

// renewCredentials makes new connections use the present user and password. The list of the masters stays as it is.
func (f *masterFlags) renewCredentials(o *redis.Options, list masterList, filePassword string) {
	if f.file == "" && f.passwordFile == "" {
		return
	}
	current := renewed(list, f.readList, f.file)
	password := renewed(filePassword, f.readPassword, f.passwordFile)
	first := *o
	o.CredentialsProvider = func() (string, string) {
		for _, url := range current().urls {
			if now, err := redlock.ParseURL(url); err == nil && now.Addr == first.Addr {
				return now.Username, cmp.Or(now.Password, password())
			}
		}
		return first.Username, first.Password
	}
}

// setDialer makes new connections use the present certificates. Like those of redlock.Connect, they
// get past a silent IP address within the short dial timeout.
func (f *masterFlags) setDialer(o *redis.Options) {
	dial.Dialer{Timeout: o.DialTimeout, TLS: f.renewedTLS(o.TLSConfig)}.Apply(o)
}

// renewedTLS returns a function that returns a configuration with the present certificates, or nil without TLS.
func (f *masterFlags) renewedTLS(first *tls.Config) func() *tls.Config {
	if first == nil || f.ca == "" && f.cert == "" {
		return func() *tls.Config { return first }
	}
	certificates := renewed(first, f.readTLS, f.ca, f.cert, f.key)
	return func() *tls.Config {
		now, config := certificates(), first.Clone()
		config.RootCAs, config.Certificates = now.RootCAs, now.Certificates
		return config
	}
}

// renewed returns a function that reads files again. It returns the last good value while a file is missing or half written.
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

// canReadAgain reports whether the named files are regular. A pipe would be empty, or would block.
func canReadAgain(files []string) bool {
	for _, file := range files {
		if info, err := os.Stat(file); file != "" && (err != nil || !info.Mode().IsRegular()) {
			return false
		}
	}
	return true
}
