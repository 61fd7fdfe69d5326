package certmagiclock_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testproc"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A machine is a process that obtains a certificate.
type machine struct {
	Masters []string
	Folder  string
	TTL     time.Duration
}

func (m machine) run() error {
	locks, err := redlock.Connect(context.Background(), m.Masters,
		redlock.WithTTL(m.TTL), redlock.WithMasterTimeout(m.TTL/4))
	if err != nil {
		return err
	}
	defer locks.Close()
	return newMachine(locks, m.Folder, new(waitingIssuer)).ObtainCertSync(context.Background(), "example.com")
}

// A waitingIssuer waits for the test before it issues a certificate.
type waitingIssuer struct{ issuer }

func (i *waitingIssuer) Issue(ctx context.Context, csr *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	testproc.Reach("issuing")
	return i.issuer.Issue(ctx, csr)
}

// This test documents a limit. CertMagic's storage checks no fencing token, so a machine that resumes after its
// lease has expired overwrites its successor's certificate. The stored key must still match the certificate, and
// the late Unlock must not free a lock that another client holds by then.
func TestPausedMachineStoresASecondCertificate(t *testing.T) {
	ctx := testenv.Bounded(t)
	all := masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 3, masters.AOFAlways)
	m := machine{Masters: masterstest.URLs(all, ""), Folder: t.TempDir(), TTL: 2 * time.Second}
	// finishAndVerify lets a machine run to its end, and returns the hash of the stored certificate.
	finishAndVerify := func(p *testproc.Process) (certificate string) {
		p.Resume()
		require.Empty(t, p.Await(testproc.Finished), "the machine's error")
		reader := newMachine(redlocktest.New(t).Client, m.Folder, new(issuer))
		// This fails unless the stored key belongs to the stored certificate.
		stored, err := reader.CacheManagedCertificate(ctx, "example.com")
		require.NoError(t, err)
		return stored.Hash()
	}

	// The first machine is paused until its lease has expired and a successor has the lock.
	paused := testproc.Start(t, m)
	paused.Await("issuing")
	paused.Pause()
	m.TTL = time.Minute // so that the successor's lease cannot expire on a busy machine
	successor := testproc.Start(t, m)
	successor.Await("issuing")

	locks, err := redlock.Connect(ctx, m.Masters, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute))
	require.NoError(t, err)
	defer locks.Close()
	const name = "issue_cert_example.com"
	_, err = locks.TryAcquire(ctx, name)
	require.ErrorIs(t, err, redlock.ErrHeld) // so this is the name that CertMagic locks

	// The successor finishes, and the test holds the lock while the first machine resumes.
	successorsCertificate := finishAndVerify(successor)
	l, err := locks.Acquire(ctx, name)
	require.NoError(t, err)
	finalCertificate := finishAndVerify(paused)

	assert.NotEqual(t, successorsCertificate, finalCertificate, "the paused machine replaces the certificate")
	assert.NoError(t, l.Release(ctx), "the paused machine must leave the test's lock alone")
}
