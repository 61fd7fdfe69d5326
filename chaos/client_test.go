package chaos

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// checkBackend has one client, which gets the lock. Its clock stands still at 1 s.
type checkBackend struct {
	Backend
	BackendClient
	until     time.Duration // when the granted lease expires
	remaining time.Duration // what Check returns
	released  bool
}

func (b *checkBackend) Now() time.Duration                { return time.Second }
func (b *checkBackend) Client(int) (BackendClient, error) { return b, nil }
func (b *checkBackend) Check() (time.Duration, error)     { return b.remaining, nil }

func (b *checkBackend) Acquire(time.Duration, Point) (*Grant, error) {
	return &Grant{Granted: true, Until: b.until}, nil
}

func (b *checkBackend) Release(Point) error {
	b.released = true
	return nil
}

// A client with no time remaining has lost its lock, and must leave the critical section. If the
// lease has simply expired, the machine was too slow for the scenario, so the step fails instead.
func TestCheckMakesAClientLeaveIfItHasLostItsLock(t *testing.T) {
	tests := []struct {
		name      string
		until     time.Duration // when the lease expires, or 0 for never; the current time is 1 s
		remaining time.Duration // what the client reports
		wantLeave bool
		wantErr   bool
	}{
		{name: "a valid lock", until: time.Minute, remaining: time.Second},
		{name: "a lost lock", until: time.Minute, remaining: 0, wantLeave: true},
		{name: "a lost lock without a lease", until: 0, remaining: 0, wantLeave: true},
		{name: "a lease that expired before the check", until: time.Second, remaining: 0, wantErr: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			backend := &checkBackend{until: tt.until, remaining: tt.remaining}
			script := NewScript(backend, NewRecorder(backend.Now, nil), Scenario{TTL: time.Second}, Scheme{}, NoGuard)
			client := script.Client(1)
			client.Acquire()

			client.Check()

			assert.Equal(t, tt.wantLeave, backend.released, "released the lock")
			assert.Equal(t, tt.wantLeave, !client.inside, "left the critical section")
			if tt.wantErr {
				assert.Error(t, script.Err())
			} else {
				assert.NoError(t, script.Err())
			}
		})
	}
}

// refusingBackend has one client, which gets the lock. Each extension takes some time, and fails.
type refusingBackend struct {
	checkBackend
	now, perExtension time.Duration
}

func (b *refusingBackend) Now() time.Duration                { return b.now }
func (b *refusingBackend) Client(int) (BackendClient, error) { return b, nil }
func (b *refusingBackend) Wait(time.Duration) error          { return nil }

func (b *refusingBackend) Extend(Point) (*Grant, error) {
	b.now += b.perExtension
	return &Grant{Why: "refused"}, nil
}

// Extend tries twice. It blames the lock, that is, reports a bug in it, only if the lease is at
// least longLease (2 s) and both tries together took less than shortestTimeout (50 ms). Otherwise a
// correct lock may have timed out.
func TestExtendBlamesOnlyAFailureThatNoTimeoutExplains(t *testing.T) {
	tests := []struct {
		name              string
		ttl, perExtension time.Duration
		wantBlame         bool
	}{
		{name: "two quick refusals", ttl: longLease, perExtension: time.Millisecond, wantBlame: true},
		{name: "two slow refusals", ttl: longLease, perExtension: shortestTimeout / 2},
		{name: "a short lease", ttl: longLease / 2, perExtension: time.Millisecond},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			backend := &refusingBackend{until: time.Minute, perExtension: tt.perExtension}
			script := NewScript(backend, NewRecorder(backend.Now, nil), Scenario{TTL: tt.ttl}, Scheme{}, NoGuard)
			script.extends = true // the lock is known to support extensions
			client := script.Client(1)
			client.Acquire()

			client.Extend()

			assert.Equal(t, tt.wantBlame, script.aborted, "whether the script reported a bug")
			if tt.wantBlame {
				assert.NoError(t, script.Err())
			} else {
				assert.Error(t, script.Err(), "the run must be inconclusive")
			}
		})
	}
}

// erringProgram is a backend with one master, which shows no lease. Its client reports only errors.
type erringProgram struct {
	checkBackend
	master keyedMaster
}

func (b *erringProgram) Client(int) (BackendClient, error)    { return b, nil }
func (b *erringProgram) Master(string) (BackendMaster, error) { return b.master, nil }

func (b *erringProgram) Acquire(time.Duration, Point) (*Grant, error) {
	return &Grant{Quorum: true}, nil
}

type keyedMaster struct {
	BackendMaster
	hasKey bool
}

func (m keyedMaster) KeyTTL() (time.Duration, error) { return 0, nil }
func (m keyedMaster) HasAnyKey() bool                { return m.hasKey }

func TestTryAcquireAcceptsAProgramsErrorIfAKeyMayHideItsLease(t *testing.T) {
	tests := map[string]struct{ hasKey, sawLease, wantAccepted bool }{
		"a key that never expires":                {hasKey: true, wantAccepted: true},
		"an empty master":                         {},
		"the counter of a lock whose keys expire": {hasKey: true, sawLease: true},
	}
	for name, tt := range tests {
		backend := &erringProgram{master: keyedMaster{hasKey: tt.hasKey}}
		lock := Scheme{Program: "lock", Masters: 1}
		script := NewScript(backend, NewRecorder(backend.Now, nil), Scenario{TTL: time.Second}, lock, NoGuard)
		script.sawLease = tt.sawLease

		script.Client(1).TryAcquire()

		assert.Equal(t, tt.wantAccepted, script.Err() == nil, name)
	}
}

// electingCluster is a backend for a system other than Redis. It grants the first attempt. Each of the
// next ones times out after a whole lease, until a new leader answers.
type electingCluster struct {
	checkBackend
	now                time.Duration
	attempts, timeouts int
	grantsAgain        bool
}

func (b *electingCluster) UsesRedis() bool                   { return false }
func (b *electingCluster) Now() time.Duration                { return b.now }
func (b *electingCluster) Client(int) (BackendClient, error) { return b, nil }
func (b *electingCluster) Wait(time.Duration) error          { return nil }

func (b *electingCluster) Master(string) (BackendMaster, error) { return nil, errors.ErrUnsupported }

func (b *electingCluster) Acquire(time.Duration, Point) (*Grant, error) {
	b.attempts++
	isFirst := b.attempts == 1
	if !isFirst && b.timeouts > 0 {
		b.timeouts--
		b.now += time.Second
		return &Grant{Quorum: true, At: b.now}, nil
	}
	return &Grant{Granted: isFirst || b.grantsAgain, At: b.now, Until: b.now + time.Second}, nil
}

func TestTryAcquireOnAnotherSystemAsksUntilALeaderAnswers(t *testing.T) {
	renewing := checkBackend{remaining: time.Second}
	tests := map[string]struct {
		cluster                 electingCluster
		wantErr, wantTwoHolders bool
	}{
		"the leader knows the holder": {cluster: electingCluster{checkBackend: renewing, timeouts: 2}},
		"the leader lost the holder": {
			cluster:        electingCluster{checkBackend: renewing, timeouts: 2, grantsAgain: true},
			wantTwoHolders: true,
		},
		"the holder's session expired": {cluster: electingCluster{timeouts: 2, grantsAgain: true}},
		"no leader answers":            {cluster: electingCluster{timeouts: 100}, wantErr: true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			lock := Scheme{Program: "lock", Masters: 3}
			script := NewScript(&tt.cluster, NewRecorder(tt.cluster.Now, nil), Scenario{TTL: time.Second}, lock, NoGuard)
			one, two := script.Client(1), script.Client(2)
			one.Acquire()

			two.TryAcquire()

			assert.Equal(t, tt.wantErr, script.Err() != nil, "error: %v", script.Err())
			assert.Equal(t, tt.cluster.grantsAgain, two.Inside())
			assert.Equal(t, tt.wantTwoHolders, one.InLease() && two.Inside())
		})
	}
}

// A client whose faults explain an error would never get an answer, so its retries would only use up the holder's lease.
func TestTryAcquireOnAnotherSystemAsksOnceIfFaultsExplainTheError(t *testing.T) {
	cluster := &electingCluster{remaining: time.Second, timeouts: 100}
	lock := Scheme{Program: "lock", Masters: 3}
	script := NewScript(cluster, NewRecorder(cluster.Now, nil), Scenario{TTL: time.Second}, lock, NoGuard)
	script.Client(1).Acquire()
	script.down["A"], script.down["B"] = true, true

	script.Client(2).TryAcquire()

	assert.NoError(t, script.Err())
	assert.Equal(t, 2, cluster.attempts, "one attempt by each client")
}
