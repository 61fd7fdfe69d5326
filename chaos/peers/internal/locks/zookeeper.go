package locks

import (
	"context"
	"errors"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
)

// This file implements the lock recipe from the ZooKeeper documentation. Each contending client
// creates a sequentially numbered node. The client with the lowest number holds the lock, and every
// other client watches the node preceding its own. A client's nodes are deleted when its session
// expires or is closed.

var zooKeeperKind = Kind{
	Name:    "zookeeper",
	About:   "ZooKeeper's lock recipe, using " + Library("github.com/go-zookeeper/zk"),
	Servers: "zookeeper",
	Count:   3,
	MinTTL:  1000,
	Token:   true,
	open:    openZooKeeper,
}

var acl = zk.WorldACL(zk.PermAll) // grants all permissions to all clients

// zooKeeperWait is how long an attempt waits for the preceding client, which may be about to give
// up.
const zooKeeperWait = 50 * time.Millisecond

type zooKeeperLock struct {
	selfRenewing
	Config
	folder string // parent of all clients' nodes
	node   string // this client's node

	conn      *zk.Conn // nil if the client has no session
	session   int64    // ID of the session that owns node
	lastReply atomic.Pointer[time.Time]
}

// openZooKeeper creates the lock's parent node. It retries on error, because the servers may be
// electing a new leader.
func openZooKeeper(ctx context.Context, c Config) (Lock, error) {
	l := &zooKeeperLock{Config: c, folder: "/" + url.PathEscape(c.Name)}
	for {
		err := l.run(ctx, func() error {
			_, err := l.conn.Create(l.folder, nil, 0, acl)
			if errors.Is(err, zk.ErrNodeExists) {
				return nil
			}
			return err
		})
		if err == nil {
			return l, nil
		}
		if ctx.Err() != nil {
			return nil, err
		}
		time.Sleep(zooKeeperWait)
	}
}

func (l *zooKeeperLock) Acquire(ctx context.Context) (token int64, err error) {
	err = l.run(ctx, func() error {
		token, err = l.attempt()
		return err
	})
	return token, err
}

// run opens a session if necessary, and then calls f to send the requests. The library does not
// support contexts, so if ctx is done before f returns, run closes the session, which deletes the
// client's node. It does the same if f fails with any error other than ErrHeld.
func (l *zooKeeperLock) run(ctx context.Context, f func() error) (err error) {
	if l.conn == nil {
		if err = l.connect(); err != nil {
			return err
		}
	}
	conn := l.conn
	stop := context.AfterFunc(ctx, conn.Close)
	err = f()
	if !stop() || err != nil && !errors.Is(err, ErrHeld) {
		l.abandon()
		err = errors.Join(context.Cause(ctx), err)
	}
	return err
}

func (l *zooKeeperLock) connect() (err error) {
	dial := func(network, addr string, timeout time.Duration) (net.Conn, error) {
		conn, err := net.DialTimeout(network, addr, timeout)
		if err != nil {
			return nil, err
		}
		return &watchedConn{Conn: conn, lock: l}, nil
	}
	l.conn, _, err = zk.Connect(l.Servers, l.TTL, zk.WithDialer(dial), zk.WithLogInfo(false))
	return err
}

// abandon closes the session. If no server replies, the session expires on its own.
func (l *zooKeeperLock) abandon() {
	go l.conn.Close() // Close blocks waiting for a reply
	l.conn = nil
}

// A watchedConn is a server connection that tracks when replies arrive.
type watchedConn struct {
	net.Conn
	lock    *zooKeeperLock
	replied bool
}

// Read reads from the connection and records the time of the latest reply.
func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if now := time.Now(); n > 0 {
		c.replied = true
		c.lock.lastReply.Store(&now)
	}
	return n, err
}

// SetReadDeadline caps the wait for the first reply. Otherwise the library would wait several
// leases for a paused server, even though another server might reply within the current lease.
func (c *watchedConn) SetReadDeadline(t time.Time) error {
	if latest := time.Now().Add(min(c.lock.TTL/2, 2*time.Second)); !c.replied && t.After(latest) {
		t = latest
	}
	return c.Conn.SetReadDeadline(t)
}

// attempt creates this client's node. If another client holds the lock, attempt waits briefly for a
// release before giving up and deleting the node. The fencing token is the ID of the transaction
// that created the node.
func (l *zooKeeperLock) attempt() (token int64, err error) {
	if l.node, err = l.conn.CreateProtectedEphemeralSequential(l.folder+"/", nil, acl); err != nil {
		return 0, err
	}
	l.session = l.conn.SessionID()
	giveUp := time.After(zooKeeperWait)
	for {
		previous, err := l.previous()
		if err != nil {
			return 0, err
		}
		if previous == "" {
			_, stat, err := l.conn.Exists(l.node)
			if err != nil {
				return 0, err
			}
			return stat.Czxid, nil
		}
		exists, _, changed, err := l.conn.ExistsW(previous)
		if err != nil {
			return 0, err
		}
		if !exists {
			continue
		}
		select {
		case <-changed:
		case <-giveUp:
			if err := l.conn.Delete(l.node, -1); err != nil {
				return 0, err
			}
			return 0, ErrHeld
		}
	}
}

// previous returns the node immediately preceding this client's, or "" if there is none.
func (l *zooKeeperLock) previous() (previous string, err error) {
	nodes, _, err := l.conn.Children(l.folder)
	for _, node := range nodes {
		number := sequenceNumber(node)
		if number < sequenceNumber(l.node) && (previous == "" || number > sequenceNumber(previous)) {
			previous = l.folder + "/" + node
		}
	}
	return previous, err
}

// sequenceNumber returns the sequence number that ZooKeeper appended to a node's name. The numbers
// are zero-padded, so they can be compared as strings.
func sequenceNumber(node string) string {
	const digits = 10
	return node[len(node)-digits:]
}

// Remaining returns how long the session would last if no server received another message from this
// client. The library sends one every third of the session timeout. If no time is left or the
// library has started a new session, Remaining closes the session and returns 0.
func (l *zooKeeperLock) Remaining(context.Context) (time.Duration, error) {
	if l.conn == nil {
		return 0, nil
	}
	remaining := time.Until(l.lastReply.Load().Add(l.TTL))
	if remaining <= 0 || l.conn.SessionID() != l.session {
		l.abandon() // the lock may still be held, but this client no longer uses it
		return 0, nil
	}
	return remaining, nil
}

func (l *zooKeeperLock) Release(ctx context.Context) error {
	if l.conn == nil {
		return ErrLost
	}
	return l.run(ctx, func() error { return l.conn.Delete(l.node, -1) })
}
