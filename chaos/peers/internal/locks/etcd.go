package locks

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var etcdKind = Kind{
	Name:    "etcd",
	About:   "a mutex in an etcd cluster, using " + Library("go.etcd.io/etcd/client/v3/concurrency"),
	Servers: "etcd",
	Count:   3,
	MinTTL:  1000,
	Token:   true,
	open:    openEtcd,
}

// An etcdLock is a Lock backed by an etcd mutex. A client uses one session for all its locks, and
// mutexes that share a session do not exclude each other.
type etcdLock struct {
	selfRenewing
	Config
	client  *clientv3.Client
	session *concurrency.Session
	mutex   *concurrency.Mutex
	expiry  *atomic.Pointer[time.Time] // of the session's lease, as last confirmed by the cluster
}

func openEtcd(_ context.Context, c Config) (Lock, error) {
	l := &etcdLock{Config: c}
	if err := l.connect(); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *etcdLock) connect() (err error) {
	l.client, err = clientv3.New(clientv3.Config{
		Endpoints:            l.Servers,
		DialKeepAliveTime:    10 * time.Second, // or a request to a paused member could hang
		DialKeepAliveTimeout: time.Second,
	})
	return err
}

// Acquire starts a new session if there is none or it has expired. The fencing token is the
// cluster's revision at the time of the grant.
func (l *etcdLock) Acquire(ctx context.Context) (int64, error) {
	if l.lost() {
		if err := l.newSession(ctx); err != nil {
			return 0, l.abandon(err)
		}
	}
	err := l.mutex.TryLock(ctx)
	if errors.Is(err, concurrency.ErrLocked) {
		return 0, ErrHeld
	}
	if err != nil {
		return 0, l.abandon(err)
	}
	return l.mutex.Header().Revision, nil
}

// newSession starts a session, which renews its lease until the client is closed.
func (l *etcdLock) newSession(ctx context.Context) error {
	lease, err := l.client.Grant(ctx, int64(math.Ceil(l.TTL.Seconds())))
	if err != nil {
		return err
	}
	if l.session, err = concurrency.NewSession(l.client, concurrency.WithLease(lease.ID)); err != nil {
		return err
	}
	l.mutex = concurrency.NewMutex(l.session, l.Name)
	renewals, err := l.client.KeepAlive(l.session.Ctx(), lease.ID) // shares the session's requests
	if err == nil {
		l.expiry = followExpiry(lease.TTL, renewals)
	}
	return err
}

// followExpiry returns the expiry of a new lease of the given length, and moves it after each
// renewal.
func followExpiry(seconds int64, renewals <-chan *clientv3.LeaseKeepAliveResponse) *atomic.Pointer[time.Time] {
	expiry := new(atomic.Pointer[time.Time])
	renew := func(seconds int64) { expiry.Store(new(time.Now().Add(time.Duration(seconds) * time.Second))) }
	renew(seconds)
	go func() {
		for renewal := range renewals {
			renew(renewal.TTL)
		}
	}()
	return expiry
}

// abandon lets the session expire after a failed request, because the request may have taken effect
// and would otherwise leave the lock held.
//
// It also reconnects. The library sends requests round-robin to all connected members and takes
// 11 s to notice that one is paused. A new connection to a paused member never becomes ready, so
// the library does not use it.
func (l *etcdLock) abandon(err error) error {
	l.client.Close()
	l.session = nil
	return errors.Join(err, l.connect())
}

func (l *etcdLock) lost() bool {
	if l.session == nil {
		return true
	}
	select {
	case <-l.session.Done():
		return true
	default:
		return false
	}
}

// Remaining counts from the last renewal, because the library notices an expired lease up to a
// second late. It does not ask the cluster, whose answer would excuse a lease that it has lost.
func (l *etcdLock) Remaining(context.Context) (time.Duration, error) {
	if l.lost() {
		return 0, nil
	}
	return time.Until(*l.expiry.Load()), nil
}

func (l *etcdLock) Release(ctx context.Context) error {
	if err := l.mutex.Unlock(ctx); err != nil {
		return l.abandon(err)
	}
	return nil
}
