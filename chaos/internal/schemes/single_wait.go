package schemes

import (
	"context"
	"fmt"
	"strconv"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// acquireAndWait acquires the lock and keeps it only if WAIT confirms that the key and the token
// reached a replica. Extensions do not use WAIT.
func (h *singleHold) acquireAndWait(ctx context.Context) error {
	err := h.setAndWait(ctx)
	if err != nil && h.token != 0 { // a token means that the key was set
		// A failed WAIT does not undo the write. If the release also fails, the key will expire.
		h.do(ctx, transport.OpRelease)
	}
	return err
}

// setAndWait sets the key, increments the token counter, and then uses WAIT on the same connection
// to confirm that a replica received both writes.
func (h *singleHold) setAndWait(ctx context.Context) error {
	r := h.request
	conn := h.env.Connect()
	defer conn.Close()
	set := []string{"SET", r.Name, r.Value, "NX", "PX", strconv.FormatInt(r.TTL.Milliseconds(), 10)}
	replies, err := conn.Do(ctx, set, []string{"INCR", transport.CounterKey(r.Name)})
	switch {
	case err != nil:
		return err
	case replies[0] == "":
		return redlock.ErrHeld
	}
	h.begin(r.TTL)
	if h.token, err = strconv.ParseInt(replies[1], 10, 64); err != nil {
		return err
	}
	replies, err = conn.Do(ctx, []string{"WAIT", "1", strconv.FormatInt(h.env.Wait.Milliseconds(), 10)})
	if err == nil && replies[0] == "0" {
		return fmt.Errorf("WAIT: no replica has the lock after %v", h.env.Wait)
	}
	return err
}
