package memory

import (
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// MaxCounter is above every counter. From this number on, a Lua number loses digits.
const MaxCounter = 1 << 53

// ErrCounter is the error for a counter whose key has other data.
var ErrCounter error = serverError("ERR the fence counter is not a whole number below 2^53")

const tolerance = int64(transport.Tolerance / time.Microsecond)

// Counter returns the counter of a lock.
func (s *Store) Counter(lock string, now time.Time) (transport.Token, error) {
	return tokenIn(s.find(transport.CounterKey(lock), now.UnixMilli()))
}

// tokenIn returns the number in a key, or 0 if the key has no text.
func tokenIn(e *entry) (transport.Token, error) {
	switch {
	case e == nil || e.kind == aList:
		return 0, nil
	case e.kind == aNumber && 0 <= e.number && e.number < MaxCounter:
		return e.number, nil
	}
	n, err := strconv.ParseUint(e.String(), 10, 53)
	if err != nil {
		return 0, ErrCounter
	}
	return transport.Token(n), nil
}

func (r *request) counter() (transport.Token, error) {
	e := r.read(r.counterKey)
	if e == nil && !r.Strict {
		return r.formerCounter(), nil
	}
	counted, err := tokenIn(e)
	return max(r.floor, counted), err
}

func (r *request) leastCount() transport.Token { return r.now - tolerance }

func (r *request) nextCounter(counted, proposal transport.Token) transport.Token {
	far := proposal < r.now-tolerance || proposal > r.now+tolerance
	if far && proposal > 0 {
		proposal = r.now
	}
	return max(counted+1, proposal)
}

func (r *request) setCounter(counted transport.Token) reply {
	if counted >= MaxCounter {
		return reply{Err: ErrCounter}
	}
	var left int64
	if r.read(r.counterKey) != nil {
		left = r.left(r.counterKey)
	}
	stored := entry{key: r.counterKey, kind: aNumber, number: counted, zero: true}
	if retention := r.Retention.Milliseconds(); left != -1 && retention != 0 {
		ahead := max(counted-r.now-tolerance, 0)
		life := max(left, retention+(ahead+999)/1000)
		stored.expires, stored.zero = r.nowMs+life, life > (24*time.Hour).Milliseconds()
	}
	return r.set(stored, reply{Token: counted})
}
