package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"os"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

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

// renewTLS makes new connections use the present certificates.
func (f *masterFlags) renewTLS(o *redis.Options) {
	if o.TLSConfig == nil || f.ca == "" && f.cert == "" {
		return
	}
	first := *o
	certificates := renewed(o.TLSConfig, f.readTLS, f.ca, f.cert, f.key)
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		now, config := certificates(), first.TLSConfig.Clone()
		config.RootCAs, config.Certificates = now.RootCAs, now.Certificates
		return (&tls.Dialer{NetDialer: &net.Dialer{Timeout: first.DialTimeout}, Config: config}).DialContext(ctx, network, addr)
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
