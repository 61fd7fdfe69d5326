package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/chaos/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Package redlock/liveness searches the model for waiters that sleep or starve. So the model must keep the lists, reserve locks and send
// messages as the script does.
func TestModelHandsOverLikeAServer(t *testing.T) {
	handsOverAlike(t, newComparison(t, embedded.Kind), 30)
	t.Run("on redis-server", func(t *testing.T) {
		testenv.RedisServer(t)
		handsOverAlike(t, newComparison(t, masters.Process), 500)
	})
}

func handsOverAlike(t *testing.T, c *comparison, batches int) {
	channels := []string{"first", "second", "old", "end"}
	subscription := c.client.Subscribe(c.ctx, channels...)
	defer subscription.Close()
	for range channels {
		_, err := subscription.Receive(c.ctx)
		must(t, err)
	}
	random, messages := rand.New(rand.NewPCG(1, 1)), 0
	for range batches {
		c.begin(t, "lock")
		c.keys = []string{"lock", transport.WaitersKey("lock")}
		var real, model, sent string
		c.model.Publish = func(channel, message string) bool {
			if !slices.Contains(channels, channel) {
				return false
			}
			sent += fmt.Sprintln(channel, message)
			return true
		}
		requests := waitingRequests(random)
		for i, reply := range c.batch(requests) {
			real += showWaiting(requests[i], reply)
			model += showWaiting(requests[i], c.model.Run(&requests[i], c.now()))
		}
		must(t, c.client.Publish(c.ctx, "end", "").Err())
		for ; ; messages++ {
			m, err := subscription.ReceiveMessage(c.ctx)
			if must(t, err); m.Channel == "end" {
				break
			}
			real += fmt.Sprintln(m.Channel, m.Payload)
		}
		if real, model = real+c.left(), model+sent+c.modelLeft(); real != model {
			t.Fatalf("the server:\n%s\nthe model:\n%s", real, model)
		}
	}
	if messages < batches/2 {
		t.Errorf("only %d messages", messages)
	}
}

func waitingRequests(random *rand.Rand) (requests []transport.Request) {
	tickets := []string{
		transport.ReservingTicket(1, time.Hour, "disconnected"), transport.ReservingTicket(2, time.Hour, "first"), transport.Ticket(3, "old"),
		transport.ReservingTicket(4, time.Hour, "second"), "",
	}
	ops := []transport.Op{
		transport.OpWait, transport.OpWait, transport.OpWait, transport.OpLeave, transport.OpAcquire, transport.OpAcquire,
		transport.OpRelease, transport.OpRelease, transport.OpRelease, transport.OpExtend, transport.OpRepair,
	}
	for range 1 + random.IntN(20) {
		r := transport.Request{Op: ops[random.IntN(len(ops))], Name: "lock", Value: fmt.Sprint(random.IntN(2)), TTL: 3 * time.Hour}
		switch r.Wake = random.IntN(4) > 0; r.Op {
		case transport.OpWait:
			r.Value = tickets[random.IntN(4)]
		case transport.OpLeave:
			r.Value = tickets[random.IntN(5)]
		case transport.OpRelease:
			r.Ticket, r.Keep = tickets[random.IntN(5)], time.Duration(random.IntN(8)/7)*2*time.Hour
		case transport.OpAcquire:
			r.Ticket = tickets[random.IntN(5)]
		}
		requests = append(requests, r)
	}
	return requests
}

func showWaiting(r transport.Request, reply transport.Reply) string {
	return fmt.Sprintln(r.Op, r.Value, r.Ticket, r.Wake, r.Keep, "->", showReply(reply), reply.Quiet.Round(time.Minute))
}
