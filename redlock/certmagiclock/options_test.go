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
	"go.uber.org/zap"

	"github.com/quorumlock/quorumlock/redlock/certmagiclock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A slowIssuer takes longer than a lease, and refuses its first requests.
type slowIssuer struct {
	issuer
	refusals, active atomic.Int32
	overlapped       atomic.Bool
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

func setLocalCache(t *testing.T, c *certmagic.Config) {
	c.LocalCache = &certmagic.FileStorage{Path: t.TempDir()}
}

func TestMachinesTakeTurnsWithEachOption(t *testing.T) {
	const name = "example.com"
	type call func(context.Context, *certmagic.Config) error
	obtain := func(ctx context.Context, c *certmagic.Config) error { return c.ObtainCertSync(ctx, name) }
	obtainAsync := func(ctx context.Context, c *certmagic.Config) error { return c.ObtainCertAsync(ctx, name) }
	then := func(next call) call {
		return func(ctx context.Context, c *certmagic.Config) error { return errors.Join(obtain(ctx, c), next(ctx, c)) }
	}
	for option, c := range map[string]struct {
		set              func(*testing.T, *certmagic.Config)
		call             call
		refusals, issued int32
	}{
		"DisableStorageCheck": {set: func(_ *testing.T, c *certmagic.Config) { c.DisableStorageCheck = true }, call: obtain, issued: 1},
		"ReusePrivateKeys":    {set: func(_ *testing.T, c *certmagic.Config) { c.ReusePrivateKeys = true }, call: obtain, issued: 1},
		"LocalCache":          {set: setLocalCache, call: obtain, issued: 1},
		"a second issuer": {
			set:  func(_ *testing.T, c *certmagic.Config) { c.Issuers = append(c.Issuers, c.Issuers[0]) },
			call: obtain, refusals: 1, issued: 1,
		},
		"retries in the background": {call: obtainAsync, refusals: 2, issued: 1},
		"ManageSync":                {call: func(ctx context.Context, c *certmagic.Config) error { return c.ManageSync(ctx, []string{name}) }, issued: 1},
		"forced renewals":           {call: then(func(ctx context.Context, c *certmagic.Config) error { return c.RenewCertAsync(ctx, name, true) }), issued: 4},
		"CleanStorage": {call: then(func(ctx context.Context, c *certmagic.Config) error {
			return certmagic.CleanStorage(ctx, c.Storage, certmagic.CleanStorageOptions{Logger: c.Logger, Interval: time.Hour, ExpiredCerts: true})
		}), issued: 1},
	} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks, folder, ca := redlocktest.New(t), t.TempDir(), new(slowIssuer)
				ca.refusals.Store(c.refusals)
				var machines sync.WaitGroup
				for range 3 {
					var config *certmagic.Config
					cache := certmagic.NewCache(certmagic.CacheOptions{
						GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return config, nil },
						Logger:           zap.NewNop(),
					})
					defer cache.Stop()
					config = certmagic.New(cache, certmagic.Config{
						Storage: certmagiclock.New(&certmagic.FileStorage{Path: folder}, locks.NewClient()),
						Issuers: []certmagic.Issuer{ca}, Logger: zap.NewNop(), OCSP: certmagic.OCSPConfig{DisableStapling: true},
					})
					if c.set != nil {
						c.set(t, config)
					}
					machines.Go(func() {
						if err := c.call(t.Context(), config); err != nil {
							t.Error(err)
						}
					})
				}
				machines.Wait()
				if n := ca.issued.Load(); n != c.issued || ca.overlapped.Load() {
					t.Errorf("%d certificates, want %d; two requests at once: %v", n, c.issued, ca.overlapped.Load())
				}
				if synctest.Wait(); locks.Held("issue_cert_"+name) || locks.Held("storage_clean") {
					t.Error("a lock has stayed")
				}
			})
		})
	}
}
