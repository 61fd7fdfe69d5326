package schemes

import (
	"context"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// The schemes in this file store the lock in a single key on one master and use no scripts. Quoted
// section titles refer to "Distributed locks with Redis".

// setnx sets no expiry. If the holder dies or the reply to SETNX is lost, no client can ever
// acquire the lock again ("Safety and Liveness Guarantees": deadlock free).
var setnx = chaos.Scheme{
	Name:    "setnx",
	About:   "one master: SETNX without an expiry, so a dead holder blocks the lock forever",
	Masters: 1,
	NoLease: true,
	Open:    oneKey(steps{acquire: (*key).setnx, release: (*key).del}),
}

// setnxExpire sets the expiry with a second command. A client that dies between the two leaves a
// key that never expires.
var setnxExpire = chaos.Scheme{
	Name:    "setnx-expire",
	About:   "one master: SETNX, and then PEXPIRE; a client that dies in between blocks the lock forever",
	Masters: 1,
	Open: oneKey(steps{
		acquire: func(k *key, ctx context.Context) error {
			if err := k.setnx(ctx); err != nil {
				return err
			}
			return k.pexpire(ctx)
		},
		extend:  (*key).pexpire,
		release: (*key).del,
	}),
}

// blindDel does not check the key's owner, so a holder that outlives its lease deletes the next
// holder's lock ("Correct Implementation with a Single Instance": a plain DEL is not safe).
var blindDel = chaos.Scheme{
	Name:    "blind-del",
	About:   "one master: SET NX PX, released by DEL without checking the owner",
	Masters: 1,
	Open:    oneKey(steps{acquire: (*key).set, extend: (*key).pexpire, release: (*key).del}),
}

// getThenDel checks the owner with a separate command. If the lease expires between the two
// commands, it deletes the next holder's lock.
var getThenDel = chaos.Scheme{
	Name:    "get-then-del",
	About:   "one master: SET NX PX, released by a GET to check the owner and a separate DEL",
	Masters: 1,
	Open: oneKey(steps{
		acquire: (*key).set,
		extend:  ifOwner((*key).pexpire),
		release: ifOwner((*key).del),
	}),
}

// ifOwner wraps step so that it runs only if a preceding GET shows that the client owns the key.
func ifOwner(step func(*key, context.Context) error) func(*key, context.Context) error {
	return func(k *key, ctx context.Context) error {
		value, ok, err := k.env.Redis.Do(ctx, 0, "GET", k.name)
		switch {
		case err != nil:
			return err
		case !ok:
			return redlock.ErrExpired
		case value != k.value:
			return redlock.ErrLost
		}
		return step(k, ctx)
	}
}
