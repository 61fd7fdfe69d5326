package certmagiclock_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testproc"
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
	locks, err := redlock.Connect(context.Background(), m.Masters, redlock.WithTTL(m.TTL), redlock.WithMasterTimeout(m.TTL/4))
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

// A storage checks no token, so the paused machine replaces the certificate. Its Unlock must not free the lock of another machine.
func TestPausedMachineStoresASecondCertificate(t *testing.T) {
	ctx := testenv.Bounded(t)
	m := machine{masterstest.URLs(masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 3, masters.AOFAlways), ""), t.TempDir(), 2 * time.Second}
	finish := func(p *testproc.Process) (certificate string) {
		p.Resume()
		if failure := p.Await(testproc.Finished); failure != "" {
			t.Fatalf("the machine has failed: %s", failure)
		}
		// This fails unless the stored key belongs to the stored certificate.
		stored, err := newMachine(redlocktest.New(t).Client, m.Folder, new(issuer)).CacheManagedCertificate(ctx, "example.com")
		must(t, err)
		return stored.Hash()
	}
	paused := testproc.Start(t, m)
	paused.Await("issuing")
	paused.Pause()
	m.TTL = time.Minute // so that a busy machine cannot end the lease of the successor
	successor := testproc.Start(t, m)
	successor.Await("issuing")

	locks, err := redlock.Connect(ctx, m.Masters, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute))
	must(t, err)
	defer locks.Close()
	const name = "issue_cert_example.com"
	_, err = locks.TryAcquire(ctx, name)
	testenv.ErrorIs(t, err, redlock.ErrHeld) // so this is the name that CertMagic locks
	first := finish(successor)
	l, err := locks.Acquire(ctx, name)
	must(t, err)
	if finish(paused) == first {
		t.Error("the paused machine has not replaced the certificate")
	}
	must(t, l.Release(ctx)) // fails if the lock was lost
}
