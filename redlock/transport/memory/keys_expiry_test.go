//go:build unix && !race

package memory_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestModelKeepsAKeyInTheMillisecondOfItsExpiry(t *testing.T) {
	const ttl = time.Second
	const lock, counter = "lock", "{lock}:fence"
	plain := func(words ...string) step { return step{command: words} }
	script := func(op transport.Op) step {
		return step{batch: []transport.Request{{Op: op, Name: lock, Value: "1", TTL: ttl, Retention: ttl}}}
	}
	for name, c := range map[string]struct {
		key   string
		story []step
	}{
		"SET PX":              {lock, []step{plain("SET", lock, "1", "PX", "1000")}},
		"SET NX PX":           {lock, []step{plain("SET", lock, "1", "NX", "PX", "1000")}},
		"PEXPIRE":             {lock, []step{plain("SETNX", lock, "1"), plain("PEXPIRE", lock, "1000")}},
		"INCR leaves it":      {lock, []step{plain("SET", lock, "1", "PX", "1000"), plain("INCR", lock)}},
		"acquire":             {lock, []step{script(transport.OpAcquire)}},
		"acquire, its count":  {counter, []step{script(transport.OpAcquire)}},
		"acquire once more":   {lock, []step{script(transport.OpAcquire), script(transport.OpAcquire)}},
		"confirm, its count":  {counter, []step{plain("SET", lock, "1"), script(transport.OpConfirm)}},
		"extend":              {lock, []step{plain("SET", lock, "1"), script(transport.OpExtend)}},
		"extend, its count":   {counter, []step{plain("SET", lock, "1"), script(transport.OpExtend)}},
		"repair":              {lock, []step{script(transport.OpRepair)}},
		"repair, its count":   {counter, []step{script(transport.OpRepair)}},
		"release leaves that": {counter, []step{script(transport.OpAcquire), script(transport.OpRelease)}},
	} {
		for later, lives := range map[time.Duration]bool{
			-time.Hour:                 true,
			0:                          true,
			ttl - time.Millisecond:     true,
			ttl:                        true,
			ttl + time.Millisecond - 1: true,
			ttl + time.Millisecond:     false,
		} {
			n := new(memory.Store)
			for _, a := range c.story {
				if a.command != nil {
					n.Do(epoch, a.command...)
				} else {
					n.Run(&a.batch[0], epoch)
				}
			}
			if _, got, _ := n.Do(epoch.Add(later), "GET", c.key); got != lives {
				t.Errorf("%s: %v later it lives: %v, want %v", name, later, got, lives)
			}
		}
	}
}
