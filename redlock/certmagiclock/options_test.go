package certmagiclock_test

import (
	"context"
	"crypto/x509"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/certmagiclock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A slowIssuer takes longer than a lease, and refuses its first requests.
type slowIssuer struct {
	issuer
	refusals   atomic.Int32 // requests that are still to be refused
	active     atomic.Int32 // requests in progress
	overlapped atomic.Bool  // whether two requests were ever in progress at once
}

func (i *slowIssuer) Issue(ctx context.Context, csr *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	if i.active.Add(1) > 1 {
		i.overlapped.Store(true)
	}
	defer i.active.Add(-1)

	time.Sleep(time.Minute)
	if i.refusals.Add(-1) >= 0 {
		return nil, errors.New("try again later")
	}
	return i.issuer.Issue(ctx, csr)
}

// newOfflineMachine is like newMachine, but works in a synctest bubble: it staples no OCSP response, and stops its
// cache when the test ends.
func newOfflineMachine(t *testing.T, locks *redlock.Client, folder string, ca certmagic.Issuer) *certmagic.Config {
	var config *certmagic.Config
	cache := certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return config, nil },
		Logger:           zap.NewNop(),
	})
	t.Cleanup(cache.Stop)
	config = certmagic.New(cache, certmagic.Config{
		Storage: certmagiclock.New(&certmagic.FileStorage{Path: folder}, locks),
		Issuers: []certmagic.Issuer{ca},
		Logger:  zap.NewNop(),
		OCSP:    certmagic.OCSPConfig{DisableStapling: true},
	})
	return config
}

// Three machines that share a folder ask for the same certificate at once. Issuing takes a minute, and the lock's
// TTL is 10 s, so the lock must be extended meanwhile. However CertMagic is configured or called, the issuer must
// see one request at a time, and the later machines must find the stored certificate instead of obtaining another.
func TestMachinesTakeTurnsWithEachOption(t *testing.T) {
	const domain = "example.com"
	obtain := func(ctx context.Context, c *certmagic.Config) error { return c.ObtainCertSync(ctx, domain) }
	obtainAsync := func(ctx context.Context, c *certmagic.Config) error { return c.ObtainCertAsync(ctx, domain) }
	manage := func(ctx context.Context, c *certmagic.Config) error { return c.ManageSync(ctx, []string{domain}) }
	obtainAndRenew := func(ctx context.Context, c *certmagic.Config) error {
		const force = true
		return errors.Join(obtain(ctx, c), c.RenewCertAsync(ctx, domain, force))
	}
	obtainAndClean := func(ctx context.Context, c *certmagic.Config) error {
		options := certmagic.CleanStorageOptions{Logger: c.Logger, Interval: time.Hour, ExpiredCerts: true}
		return errors.Join(obtain(ctx, c), certmagic.CleanStorage(ctx, c.Storage, options))
	}

	tests := map[string]struct {
		configure  func(*testing.T, *certmagic.Config)
		call       func(context.Context, *certmagic.Config) error // made by three machines at once
		refusals   int32                                          // requests that the issuer refuses at first
		wantIssued int32
	}{
		"DisableStorageCheck": {
			configure:  func(_ *testing.T, c *certmagic.Config) { c.DisableStorageCheck = true },
			call:       obtain,
			wantIssued: 1,
		},
		"ReusePrivateKeys": {
			configure:  func(_ *testing.T, c *certmagic.Config) { c.ReusePrivateKeys = true },
			call:       obtain,
			wantIssued: 1,
		},
		"LocalCache": {
			configure: func(t *testing.T, c *certmagic.Config) {
				c.LocalCache = &certmagic.FileStorage{Path: t.TempDir()}
			},
			call:       obtain,
			wantIssued: 1,
		},
		"a second issuer": {
			configure:  func(_ *testing.T, c *certmagic.Config) { c.Issuers = append(c.Issuers, c.Issuers[0]) },
			call:       obtain,
			refusals:   1,
			wantIssued: 1,
		},
		"retries in the background": {call: obtainAsync, refusals: 2, wantIssued: 1},
		"ManageSync":                {call: manage, wantIssued: 1},
		"forced renewals":           {call: obtainAndRenew, wantIssued: 1 + 3}, // each machine renews
		"CleanStorage":              {call: obtainAndClean, wantIssued: 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks, folder, ca := redlocktest.New(t), t.TempDir(), new(slowIssuer)
				ca.refusals.Store(test.refusals)

				var machines sync.WaitGroup
				for range 3 {
					config := newOfflineMachine(t, locks.NewClient(), folder, ca)
					if test.configure != nil {
						test.configure(t, config)
					}
					machines.Go(func() { assert.NoError(t, test.call(t.Context(), config)) })
				}
				machines.Wait()

				assert.Equal(t, test.wantIssued, ca.issued.Load(), "issued certificates")
				assert.False(t, ca.overlapped.Load(), "the issuer had two requests at once")

				// CertMagic chooses these lock names.
				synctest.Wait()
				assert.False(t, locks.Held("issue_cert_"+domain), "the certificate's lock is still held")
				assert.False(t, locks.Held("storage_clean"), "the cleanup's lock is still held")
			})
		})
	}
}
