package locks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// A request is one line of input from the harness. See server.handle for the values of Do.
type request struct {
	Do      string   `json:"do"`
	Lock    string   `json:"lock"`
	TTL     int64    `json:"ttl_ms"`
	Servers []string `json:"servers"`
}

// A reply is the JSON response to a request from the harness.
type reply struct {
	Granted   *bool  `json:"granted,omitempty"`
	Reason    string `json:"reason,omitempty"`       // why the lock was not granted
	Remaining *int64 `json:"remaining_ms,omitempty"` // nil if the lock never expires
	Token     int64  `json:"token,omitempty"`
	Error     string `json:"error,omitempty"`
}

// A server handles the requests for one lock.
type server struct {
	kind Kind
	ttl  time.Duration
	lock Lock // nil unless the last "open" request succeeded
	held bool // granted and not yet released; the lease may have expired
}

// openTimeout limits the "open" request, which may have to wait for a leader election.
const openTimeout = 10 * time.Second

// Serve handles the harness's requests until in reaches EOF. It then returns immediately without
// releasing anything, as if the client had been killed.
func Serve(ctx context.Context, kind Kind, in io.Reader, out io.Writer) error {
	s := server{kind: kind}
	requests, replies := json.NewDecoder(in), json.NewEncoder(out)
	for {
		var r request
		if err := requests.Decode(&r); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		answer, err := s.handle(ctx, r)
		if err != nil {
			answer = reply{Error: err.Error()}
		}
		if err := replies.Encode(answer); err != nil {
			return err
		}
	}
}

// handle executes one request. The first request must be "open".
func (s *server) handle(ctx context.Context, r request) (reply, error) {
	if r.Do == "open" {
		return reply{}, s.open(ctx, r)
	}
	if s.lock == nil {
		return reply{}, errors.New("the lock is not open")
	}
	// A reply that takes longer than the lease is useless.
	ctx, cancel := context.WithTimeout(ctx, s.ttl)
	defer cancel()
	switch r.Do {
	case "acquire":
		return s.acquire(ctx)
	case "remaining":
		return s.remaining(ctx)
	case "extend":
		return s.extend(ctx)
	case "release":
		return reply{}, s.release(ctx)
	}
	return reply{}, fmt.Errorf("unknown request %q", r.Do)
}

func (s *server) open(ctx context.Context, r request) (err error) {
	s.ttl = time.Duration(r.TTL) * time.Millisecond
	s.lock, s.held = nil, false
	if len(r.Servers) < s.kind.Count {
		return fmt.Errorf("got %d servers, but the lock needs %d", len(r.Servers), s.kind.Count)
	}
	if r.TTL < s.kind.MinTTL {
		return fmt.Errorf("a lease of %v is too short; the minimum is %d ms", s.ttl, s.kind.MinTTL)
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	s.lock, err = s.kind.open(ctx, Config{Name: r.Lock, TTL: s.ttl, Servers: r.Servers[:s.kind.Count]})
	return err
}

func (s *server) acquire(ctx context.Context) (reply, error) {
	if s.held {
		s.release(ctx) // the previous lock was lost, so this may fail
	}
	token, err := s.lock.Acquire(ctx)
	if errors.Is(err, ErrHeld) {
		return reply{Granted: new(false), Reason: err.Error()}, nil
	} else if err != nil {
		return reply{}, err
	}
	s.held = true
	return reply{Granted: new(true), Token: token}, nil
}

// remaining replies with the time left on the lease, which is 0 if the lock is not held. The reply
// is empty for a held lock that never expires.
func (s *server) remaining(ctx context.Context) (reply, error) {
	var remaining time.Duration
	if s.held {
		var err error
		if remaining, err = s.lock.Remaining(ctx); err != nil || remaining == NoEnd {
			return reply{}, err
		}
	}
	return reply{Remaining: new(max(remaining, 0).Milliseconds())}, nil
}

func (s *server) extend(ctx context.Context) (reply, error) {
	if !s.held {
		return reply{}, ErrLost
	}
	if err := s.lock.Extend(ctx); err != nil {
		return reply{}, err
	}
	return s.remaining(ctx)
}

func (s *server) release(ctx context.Context) error {
	if !s.held {
		return ErrLost
	}
	s.held = false
	return s.lock.Release(ctx)
}
