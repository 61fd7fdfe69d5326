package redlock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Token is a fencing token: a number above zero that grows with each grant of the same lock. The
// holder sends the token with each operation on the protected resource, and the resource refuses a
// token below the largest that it has seen (Kleppmann, "Making the lock safe with fencing").
//
// It is a 64-bit counter that each grant raises, usually to the masters' time in microseconds, so
// that tokens are likely to keep growing after data loss. No program may use it as a time, because it
// can be far ahead of all clocks. The only exception is the coarse cleanup of a token table's old rows.
type Token = int64

// A Client acquires locks on a quorum of masters. It is safe for concurrent use. A process needs
// only one.
type Client struct {
	// core has the masters, the clock and the other state that the client shares with its locks.
	core *core

	// stop ends core.lifetime. Close calls it.
	stop context.CancelFunc

	// settings has the client's options. The options of a call change a copy.
	settings *settings

	// servers has the masters that [New] has made from go-redis clients. It is nil after [NewOver].
	//
	// No field or method of a Client may lead to a go-redis client by its type. Otherwise the
	// compiler generates wrappers for go-redis's 650 commands in every package that uses a Client,
	// which takes seconds each time. So servers and connections hold interfaces, and redisServers
	// is not a method.
	servers []transport.Master

	// connections has the go-redis clients that [Connect] has made, which Close must close.
	connections []io.Closer

	// queues lines up this client's callers for each lock, so that the load on the masters does not
	// grow with their number.
	queues *queue.Set

	// scannedSlots adds up the slots of all locks for which callers are asking outside the queues
	// right now. Above maxScannedSlots, further callers enter the queue without asking first,
	// because each such request makes the masters read all slots.
	scannedSlots atomic.Int64

	// entries has the entries on the masters that new readers of this client can share.
	entries entries

	// subscriptions receives the messages with which the masters wake this client's waiters.
	subscriptions *queue.Subscriptions

	// retriers has one element for each master, which repeats the releases that the master missed.
	retriers []releaseRetrier
}

// New returns a client that locks through your own go-redis clients. If you have only the masters'
// URLs, call [Connect] instead. Each go-redis client counts as one master with one vote. The masters
// must be independent: none may be a replica of another. All clients of a lock must use the same
// masters, in any order. A server that is given twice has one vote.
//
// New sends nothing to the masters, so call [Client.Start] or [Client.Check] to find out whether
// they work. Without them, the first lock on several masters takes a further round trip.
// New does not change the go-redis clients, and does not depend on their timeouts and
// retries. Close the [Client] first and your go-redis clients last, because the Client may still be
// using their connections. Errors match ErrInvalid.
//
// These go-redis clients work:
//
//   - A client from [redis.NewClient] is the best choice, because the lock needs the fewest commands
//     with it. If you pass an AutoPipeliner, the lock uses the client behind it.
//   - Your own wrapper around a client works, but the lock then makes one script call for each
//     request instead of one for many requests.
//   - A client from [redis.NewFailoverClient] (Sentinel) works, but a failover can lose locks. New
//     cannot see the option ReplicaOnly, but [Client.Check] reports such a master as unfit.
//   - A client from [redis.NewClusterClient] works, with the same risk in a failover. You may let it
//     read from replicas, because it still sends every script to the shard's master. It follows a
//     failover once a request has failed, so the first TryAcquire of an idle client can still fail.
//
// These go-redis clients do not work:
//
//   - New refuses a [redis.Ring] and a [redis.MultiDBClient], even inside a wrapper, because they
//     move a lock to another server when one server fails.
//   - Two clients for the same cluster do not work, because the cluster has only one vote. New
//     refuses the clients if they share an address, even inside a wrapper. If they do not,
//     [Client.Check] refuses them.
//   - A plain client, or a URL, for one node of a cluster is unfit if the cluster has several shards,
//     because one node has the keys of only some locks.
//
// On a cluster, all keys of a lock must be on the same shard. The client normally takes care of
// that. But if a lock's name contains "}", the name must have a complete hash tag, as in
// "{order}:1". [Client.Check] inspects only one server of a cluster, so verify the settings of the
// other servers yourself.
//
// The lock uses the pools, options and hooks of your go-redis clients:
//
//   - If your application can occupy all connections of the pool, give the lock its own go-redis
//     clients. Otherwise a lease could expire while its extension waits for a free connection.
//   - Give each pool at least two connections, so that the client can repeat an extension that gets
//     no reply.
//   - Choose a lease of several seconds if you use a Sentinel client, a cluster client or a wrapper.
//     After many failures, go-redis tries to reconnect only once a second.
//   - Keep a read timeout on a wrapper or a cluster client. Otherwise each call to a server that does
//     not answer blocks a goroutine and a connection.
//   - Each command passes through your hooks once, so a hook can add a prefix to the keys.
//   - In a hook of a wrapper or a cluster client, identify a command by its Name and Args, because the
//     lock's script calls are not of the type *redis.Cmd.
func New(masters []redis.UniversalClient, opts ...Option) (*Client, error) {
	var servers []transport.Master
	for i, client := range masters {
		if isNil(client) {
			return nil, invalid("master %d of %d is nil", i+1, len(masters))
		}
		if err := transport.CheckClient(client, masters[:i]...); err != nil {
			return nil, invalid("master %d of %d %v", i+1, len(masters), err)
		}
		servers = append(servers, transport.NewRedis(client, i+1))
	}
	c, err := NewOver(servers, opts...)
	if err != nil {
		return nil, err
	}
	c.servers = servers
	list := diagnosis.NewList(redisServers(c))
	list.Timeout = c.settings.checkTimeout()
	c.core.otherLists = otherLists{list: list, findings: map[string]recentFinding{}}
	c.watchMasters()
	return c, nil
}

// redisServers returns the masters of a client that [New] has made.
func redisServers(c *Client) []*transport.Redis {
	servers := make([]*transport.Redis, len(c.servers))
	for i, server := range c.servers {
		servers[i] = server.(*transport.Redis)
	}
	return servers
}

// NewOver returns a client for masters of any kind, such as those of a simulation. Errors match
// ErrInvalid.
func NewOver(masters []transport.Master, opts ...Option) (*Client, error) {
	if len(masters) == 0 {
		return nil, invalid("no masters")
	}
	c := &Client{core: new(core), retriers: make([]releaseRetrier, len(masters))}
	var subscribers []transport.Subscriber
	for i, master := range masters {
		if isNil(master) {
			return nil, invalid("master %d of %d is nil", i+1, len(masters))
		}
		c.retriers[i] = releaseRetrier{core: c.core, master: i}
		if s, ok := master.(transport.Subscriber); ok {
			subscribers = append(subscribers, s)
		}
	}
	var err error
	if c.settings, err = defaults().apply(opts, true, len(masters)); err != nil {
		return nil, err
	}
	c.core.masters, c.core.clock = transport.NewMasters(masters, c.settings.clock), c.settings.clock
	c.core.lifetime, c.stop = context.WithCancel(context.Background())
	c.queues = queue.NewSet(c.core.lifetime, queueHost{c.core, c.settings}, c.core.clock, c.settings.need)
	c.entries.current = map[entryKey]*entry{}
	c.subscriptions = queue.NewSubscriptions(c.queues, subscribers)
	return c, nil
}

// Acquire waits for the lock until it is granted or ctx ends. Callers of one client are served in
// order of arrival. The name is a Redis key, so store nothing else under it.
//
// If ctx ends, the error matches ctx's error and the reason for the wait: ErrHeld, ErrNoQuorum or
// ErrExpired. If ctx never ends, Acquire may wait forever. It does not wait if only an operator can
// help, for example because the masters refuse this user. It then returns an error that matches
// ErrNoQuorum and says what to do. The lock outlives ctx: see [Lock.Context].
//
// If ctx comes from the same lock, and that lock is valid, the caller would wait for itself.
// Without [WithReentrant], Acquire then returns an error that matches ErrInvalid and ErrHeld.
func (c *Client) Acquire(ctx context.Context, name string, opts ...Option) (*Lock, error) {
	return c.acquire(ctx, name, opts, mode{})
}

// TryAcquire acquires the lock if it is free, and does not wait for a holder. It usually returns as
// soon as the masters have answered. If several clients ask at once and none gets a quorum, it goes
// on until one of them has the lock. That takes a few round trips, or a few master timeouts if
// masters or the other clients do not answer. If the holder's quorum includes a master that this
// client cannot reach, the backoff can add dozens of round trips, so give ctx a deadline.
//
// The error matches ErrHeld, ErrNoQuorum or ErrExpired (the grants came too late), or ctx's error.
// Use errors.As with *[QuorumError] for each master's reason.
func (c *Client) TryAcquire(ctx context.Context, name string, opts ...Option) (*Lock, error) {
	return c.acquire(ctx, name, opts, mode{once: true})
}

// Do acquires the lock as Acquire does, runs f, and releases the lock when f returns or panics. The
// context of f ends when the lock ends, or when ctx does. The name is a Redis key, so store nothing
// else under it.
//
// If Do does not get the lock, its error matches [ErrNotRun] and the error of Acquire. Only then is
// it always safe to call Do again.
//
// Otherwise Do returns the error of f. If the client has noticed by then that the lock is lost, the
// error also matches ErrExpired or ErrLost, because the lock did not protect the end of f's work. If
// f has returned nil all the same, the error also matches [ErrFinishedLate]. None of these errors
// means that the work was undone.
//
// The client always notices that its own lease has expired, but it learns of keys that the masters
// have lost only from its next request. A loss that only the release discovers goes to
// [Trace].Released, and so to the log of [LogTrace], and Do can return nil.
//
// If f calls another Do and returns its error, the outer error does not match ErrNotRun. So a
// caller that retries after ErrNotRun does not run f twice.
//
// Do does not return the error of a failed release, because the work is done. The client repeats
// the release, or the keys expire.
//
// With [WithBackgroundRelease], Do does not wait for the release.
func (c *Client) Do(ctx context.Context, name string, f func(ctx context.Context, l *Lock) error, opts ...Option) error {
	switch ran, err, lost := c.do(ctx, name, f, opts); {
	case !ran:
		return notRunError{err}
	case lost == nil:
		return err
	case err == nil:
		return fmt.Errorf("%w; %w", lost, ErrFinishedLate)
	default:
		return errors.Join(err, lost)
	}
}

// do runs f under the lock for [Client.Do] and [Client.Lead]. If f ran, err is the error of f.
// Otherwise err is the reason why the lock was not acquired. lost is the reason why the lock was
// lost before f returned, or nil.
func (c *Client) do(ctx context.Context, name string, f func(ctx context.Context, l *Lock) error, opts []Option) (ran bool, err, lost error) {
	if f == nil {
		return false, invalid("the function to run under %q is nil", name), nil
	}
	l, err := c.acquire(ctx, name, opts, mode{endsWithCaller: true})
	if err != nil {
		return false, withoutOutcome(err), nil
	}
	defer func() {
		if l.grant.claim.settings.backgroundRelease {
			l.grant.releaseInBackground(l)
		} else {
			l.Release(context.WithoutCancel(ctx))
		}
	}()
	err = f(l.Context(), l)
	if lost = l.Err(); errors.Is(lost, ErrReleased) {
		lost = nil
	}
	return true, withoutOutcome(err), lost
}

// Close ends the client. Release your locks first: the client stops extending them, and their
// leases end. Calls that wait for a lock return ErrClosed, and so do later ones.
//
// Close waits for the replies to pending requests, at most for a few master timeouts. It also
// closes the go-redis clients that Connect made.
func (c *Client) Close() error {
	c.stop()
	c.queues.Close()
	c.core.handovers.close()
	c.core.awaitIdle(3 * c.settings.masterTimeout)
	c.core.masters.Close()
	return closeAll(c.connections)
}

// settingsFor checks the arguments of one acquisition and returns its settings.
func (c *Client) settingsFor(ctx context.Context, name string, opts []Option) (*settings, error) {
	if ctx == nil {
		return nil, invalid("the context is nil")
	}
	if err := c.settings.checkName(name); err != nil {
		return nil, err
	}
	if c.core.closed() {
		return nil, errClosed
	}
	return c.settings.apply(opts, false, c.core.masters.Len())
}

// A core has what all parts of a client use: the masters, the clock, and the count of the work for
// which Close waits. It also has what the client remembers about locks that it does not hold.
type core struct {
	// masters sends requests to the masters, and delivers their replies.
	masters *transport.Masters

	// clock measures leases and timeouts.
	clock clock.Clock

	// lifetime ends when the client is closed.
	lifetime context.Context

	// markers notices two masters with the same marker. Only the deprecated strict mode uses it.
	markers markers

	// handovers has the locks that this client has just handed to a waiter, and still checks.
	handovers handovers

	// gaps has the locks that this client leaves free at times, for clients without a ticket; see
	// gap.go.
	gaps gapRecords

	// otherLists notices clients whose masters or quorum do not fit those of this client.
	otherLists otherLists

	// stuck has the locks that have kept callers out, and may have to be reported as stuck.
	stuck stuckWatch

	// evictions maps the index of each master that may evict keys to the Finding of its last check.
	// The error of a lost lock then names eviction as a possible cause.
	evictions sync.Map

	// lastHolder is the error that heldBy has returned last, which heldBy reuses for the same
	// holder.
	lastHolder atomic.Pointer[heldError]

	// onGrant is called for each granted lock. It is nil, except in package redlocktest.
	onGrant func(*claim)

	// onAcquire is called before a call asks for locks. It is nil, except in redlocktest.Explore.
	onAcquire acquireHook

	// work counts the calls, rounds and background functions that have not ended.
	work atomic.Int64

	// mu guards closers.
	mu checked.Mutex

	// closers has a signal for each call of Close that waits until work is 0.
	closers []*clock.Signal
}

func (c *core) closed() bool { return c.lifetime.Err() != nil }

func (c *core) since(start clock.Reading) time.Duration { return c.clock.Now().Since(start) }

// sleep pauses for d, until ctx ends, or until the client is closed.
func (c *core) sleep(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(c.lifetime, cancel)
	defer stop()
	c.clock.Sleep(ctx, d)
}

// beginWork counts one more piece of work, for which Close waits until endWork is called.
func (c *core) beginWork() { c.work.Add(1) }

// endWork ends the work that beginWork has counted. If the client is closed and no work is left, it
// wakes the calls of Close.
func (c *core) endWork() {
	if c.work.Add(-1) > 0 || !c.closed() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, signal := range c.closers {
		signal.Set()
	}
	c.closers = nil
}

// awaitIdle waits until all work has ended, or for the timeout. The caller must end c.lifetime
// first, because endWork wakes it only on a closed client.
func (c *core) awaitIdle(timeout time.Duration) {
	signal := clock.NewSignal(c.clock)
	c.mu.Lock()
	busy := c.work.Load() > 0
	if busy {
		c.closers = append(c.closers, signal)
	}
	c.mu.Unlock()
	if busy {
		signal.Wait(context.Background(), timeout)
	}
}

// runInBackground runs f in its own goroutine, and makes Close wait until f has returned.
func (c *core) runInBackground(f func()) {
	c.beginWork()
	c.clock.AfterFunc(0, func() {
		defer c.endWork()
		f()
	})
}

// slowest returns how long the slowest master took to answer its last batch of requests. If votes
// is not nil, slowest looks only at the masters that have not voted yet.
func (c *core) slowest(votes []vote.Vote) (took time.Duration) {
	for master := range c.masters.Len() {
		if votes == nil || votes[master].Answer == vote.Pending {
			took = max(took, c.masters.Latency(master))
		}
	}
	return took
}

// roundTrip returns the time within which a majority of the masters answered their last batch of
// requests. So a slow minority does not change the result.
func (c *core) roundTrip() time.Duration {
	times := make([]time.Duration, 1, 8)
	for master := range c.masters.Len() {
		if took := c.masters.Latency(master); took > 0 {
			times = append(times, took)
		}
	}
	slices.Sort(times)
	return times[min(quorum.Majority(c.masters.Len()), len(times)-1)]
}

// leave removes a waiter's ticket from the masters' lists of waiting clients, and does not wait for
// the replies. With wake, the masters also hand the lock to the next waiter if the lock is free. The
// ticket is "" if the client only wants that handover, or wants the masters to end an overdue
// reservation.
func (c *core) leave(name, ticket string, wake bool, s *settings) {
	c.work.Add(int64(c.masters.Len()))
	r := transport.LeaveRequest(s.kind.onMasters(), name, ticket, wake)
	r.Timeout = s.masterTimeout
	c.masters.Send(&r, c)
	if wake {
		c.watchHandover(name, s)
	}
}

// Receive implements [transport.Receiver] for requests whose replies do not matter.
func (c *core) Receive(int, transport.Reply) { c.endWork() }

// A queueHost implements [queue.Host], through which the queues learn the client's timing and hand
// a lock to another client.
type queueHost struct {
	core     *core
	settings *settings
}

func (h queueHost) RoundTrip() time.Duration   { return h.core.roundTrip() }
func (h queueHost) Reservation() time.Duration { return h.core.reservation() }
func (h queueHost) Linger() time.Duration      { return h.core.shortGap() }

func (h queueHost) HandOver(name string) {
	h.core.runInBackground(func() { h.core.handOver(name, h.settings) })
}
