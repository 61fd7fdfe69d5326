package certmagiclock_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testproc"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/certmagiclock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	testproc.Main(machine.run)
	os.Exit(masterstest.Main(m))
}

// noStorage is the inner storage in tests that only lock.
var noStorage certmagic.Storage

// issuer is a certificate authority that counts its certificates.
type issuer struct{ issued atomic.Int32 }

func (*issuer) IssuerKey() string { return "test" }

func (i *issuer) Issue(_ context.Context, csr *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	i.issued.Add(1)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	cert := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		DNSNames:     csr.DNSNames,
		NotBefore:    time.Now(),
		NotAfter:     time.Now().Add(24 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, csr.PublicKey, key)
	encoded := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return &certmagic.IssuedCertificate{Certificate: encoded}, err
}

// newMachine returns CertMagic as one machine runs it. All machines share a folder.
func newMachine(locks *redlock.Client, folder string, ca certmagic.Issuer) *certmagic.Config {
	var config *certmagic.Config
	cache := certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return config, nil },
		Logger:           zap.NewNop(),
	})
	config = certmagic.New(cache, certmagic.Config{
		Storage: certmagiclock.New(&certmagic.FileStorage{Path: folder}, locks),
		Issuers: []certmagic.Issuer{ca},
		Logger:  zap.NewNop(),
	})
	return config
}

func TestMachinesObtainOneCertificate(t *testing.T) {
	var ca issuer
	locks := redlocktest.New(t)
	folder := t.TempDir()

	var obtaining sync.WaitGroup
	for range 3 {
		config := newMachine(locks.NewClient(), folder, &ca)
		obtaining.Go(func() {
			assert.NoError(t, config.ObtainCertSync(testenv.Bounded(t), "example.com"))
		})
	}
	obtaining.Wait()

	assert.Equal(t, int32(1), ca.issued.Load(), "issued certificates")
}

func TestRenewLockLeaseAcquiresALostLockAgain(t *testing.T) {
	ctx := testenv.Bounded(t)
	locks := redlocktest.New(t)
	holder := certmagiclock.New(noStorage, locks.NewClient())
	rival := certmagiclock.New(noStorage, locks.NewClient()).(certmagic.TryLocker)
	require.NoError(t, holder.Lock(ctx, "name"))
	locks.Expire("name")

	require.NoError(t, holder.(certmagic.LockLeaseRenewer).RenewLockLease(ctx, "name", time.Minute))
	acquired, err := rival.TryLock(ctx, "name")
	assert.NoError(t, err)
	assert.False(t, acquired, "the renewed lock must exclude the rival")

	require.NoError(t, holder.Unlock(ctx, "name"))
	acquired, err = rival.TryLock(ctx, "name")
	require.NoError(t, err)
	assert.True(t, acquired, "the lock must be free after Unlock")
	require.NoError(t, rival.Unlock(ctx, "name"))
}

// testenv.Reused overwrites the name's bytes after each call, as some web frameworks do.
func TestStorageCopiesTheNamesThatItKeeps(t *testing.T) {
	ctx, locks := testenv.Bounded(t), redlocktest.New(t)
	storage := certmagiclock.New(noStorage, locks.Client)
	lock := func(name string) { require.NoError(t, storage.Lock(ctx, name)) }

	testenv.Reused("name", lock)
	locks.Expire("name")
	testenv.Reused("name", lock)

	// Unlock still finds both locks: first the lost one, then the valid one.
	testenv.Reused("name", func(name string) { require.ErrorIs(t, storage.Unlock(ctx, name), redlock.ErrLost) })
	require.NoError(t, storage.Unlock(ctx, "name"))
}

// Two callers of one process have locked a name, because the first has lost its lock. The storage cannot tell
// which of them asks for a renewal, so an immediate success might let both work at once.
func TestRenewLockLeaseWaitsOnlyForTheOtherCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		locks := redlocktest.New(t)
		s := certmagiclock.New(noStorage, locks.Client)
		renew := func(ctx context.Context) error {
			return s.(certmagic.LockLeaseRenewer).RenewLockLease(ctx, "name", time.Minute)
		}
		require.NoError(t, s.Lock(ctx, "name"))
		locks.Expire("name")
		require.NoError(t, s.Lock(ctx, "name"))

		// A renewal waits for as long as both callers have the name locked.
		for range 2 {
			short, cancel := context.WithTimeout(ctx, time.Second)
			require.ErrorIs(t, renew(short), context.DeadlineExceeded)
			cancel()
		}

		// It succeeds once one of them unlocks.
		renewed := make(chan error, 1)
		go func() { renewed <- renew(ctx) }()
		synctest.Wait()
		require.NoError(t, s.Unlock(ctx, "name"))
		require.NoError(t, <-renewed)

		require.NoError(t, s.Unlock(ctx, "name"))
		synctest.Wait()
		assert.False(t, locks.Held("name"), "the lock must be free after both callers have unlocked it")
	})
}

// The clients are configured with two slots, which would admit two holders. CertMagic needs an exclusive lock, so
// the storage must override that option.
func TestLockAdmitsNoSecondHolder(t *testing.T) {
	ctx := testenv.Bounded(t)
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour), redlock.WithSlots(2))
	require.NoError(t, certmagiclock.New(noStorage, locks.Client).Lock(ctx, "k"))

	err := certmagiclock.New(noStorage, locks.NewClient(), redlock.WithMaxWait(0)).Lock(ctx, "k")

	assert.ErrorIs(t, err, redlock.ErrHeld)
}

// CertMagic skips its work if TryLock returns false without an error. So during an outage, even a caller that only
// queued behind another must get the error, instead of being told that the lock is held.
func TestTryLockReportsAnOutageToEveryCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		slow := redlock.WithTrace(&redlock.Trace{ // so that the other callers queue up
			RoundStarted: func(redlock.Op, string) { time.Sleep(time.Millisecond) },
		})
		storage := certmagiclock.New(&certmagic.FileStorage{Path: t.TempDir()}, locks.NewClient(slow))
		locks.Stop() // all masters

		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				_, err := storage.(certmagic.TryLocker).TryLock(t.Context(), "name")
				assert.ErrorIs(t, err, redlock.ErrNoQuorum)
			})
		}
		callers.Wait()
	})
}

// With a minimum hold, a caller of the client gives up after half the hold.
func TestLockOutwaitsAHolderIfTheClientHasAMinimumHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithMinHold(30*time.Second))
		first := certmagiclock.New(&certmagic.FileStorage{Path: t.TempDir()}, locks.NewClient())
		second := certmagiclock.New(&certmagic.FileStorage{Path: t.TempDir()}, locks.Client)
		require.NoError(t, first.Lock(t.Context(), "name"))
		time.AfterFunc(time.Minute, func() { assert.NoError(t, first.Unlock(context.Background(), "name")) })

		require.NoError(t, second.Lock(t.Context(), "name"))

		require.NoError(t, second.Unlock(t.Context(), "name"))
	})
}

func TestLockIsRefusedInsideTransact(t *testing.T) {
	locks := redlocktest.New(t)
	storage := certmagiclock.New(&certmagic.FileStorage{Path: t.TempDir()}, locks.Client)
	ctx, end := lockctx.WithTransaction(t.Context())
	defer end()

	_, tryErr := storage.(certmagic.TryLocker).TryLock(ctx, "name")

	assert.ErrorIs(t, tryErr, redlock.ErrInvalid)
	assert.ErrorIs(t, storage.Lock(ctx, "name"), redlock.ErrInvalid)
	assert.False(t, locks.Held("name"))
}

func ExampleNew() {
	// Replace ExampleURLs with your masters' URLs.
	locks, err := redlock.Connect(context.Background(), masterstest.ExampleURLs())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close()
	folder, err := os.MkdirTemp("", "") // in production, a folder shared by all machines
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(folder)
	machine := newMachine(locks, folder, new(issuer))
	fmt.Println(machine.ObtainCertSync(context.Background(), "example.com"))
	// Output: <nil>
}
