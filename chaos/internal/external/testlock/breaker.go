package testlock

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A breaker is a circuit breaker: after several errors in a row, it skips a master for a while.
type breaker struct {
	lock    *lock
	backoff time.Duration

	mu     sync.Mutex
	errors map[*redis.Client]int       // consecutive errors; a refusal resets the count
	until  map[*redis.Client]time.Time // when to stop skipping the master
}

var errSkipped = errors.New("the circuit breaker is open")

// addBreaker routes acquisitions and extensions through a breaker. This is not a bug in itself.
func (l *lock) addBreaker(backoff time.Duration) *breaker {
	b := &breaker{lock: l, backoff: backoff, errors: map[*redis.Client]int{}, until: map[*redis.Client]time.Time{}}
	l.set, l.renew = b.guard(l.set), b.guard(l.renew)
	return b
}

func (b *breaker) guard(s step) step {
	return func(m *redis.Client) error {
		if b.skips(m) {
			return errSkipped
		}
		err := s(m)
		b.record(m, err)
		return err
	}
}

func (b *breaker) record(m *redis.Client, err error) {
	const threshold = 5
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil || errors.Is(err, redis.Nil) {
		b.errors[m] = 0
		return
	}
	b.errors[m]++
	if b.errors[m] >= threshold {
		b.until[m] = time.Now().Add(b.backoff)
	}
}

func (b *breaker) skips(m *redis.Client) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Now().Before(b.until[m])
}

func (b *breaker) trusted() []*redis.Client {
	return slices.DeleteFunc(slices.Clone(b.lock.masters), b.skips)
}

func (b *breaker) majorityOfTrusted(v votes) bool { return v.yes > len(b.trusted())/2 }

// majorityOrNoneTrusted fails open: it also grants the lock when every master keeps failing.
func (b *breaker) majorityOrNoneTrusted(v votes) bool { return majority(v) || len(b.trusted()) == 0 }

// majorityThenShrink requires a majority, but once it has one, drops failing masters from the list.
func (b *breaker) majorityThenShrink(v votes) bool {
	if majority(v) {
		b.lock.masters = b.trusted()
	}
	return majority(v)
}
