// Package simredis simulates Redis servers in memory, along with unreliable connections to them.
// Real go-redis clients can dial the servers, which execute the Lua scripts they are sent. All
// waiting is done through package time, so it uses virtual time inside a testing/synctest bubble.
//
// The servers support only strings, pub/sub channels and scripts, not users, replication or
// clustering.
package simredis

import (
	"container/heap"
	"math/rand/v2"
	"sync"
	"time"
)

// A Network is a set of servers and the links to them. A single goroutine delivers all packets and
// executes the commands in them.
type Network struct {
	mu        sync.Mutex // guards all servers, links and connections
	random    *rand.Rand
	lua       *interpreter
	servers   []*Server
	runs      int // number of server starts, used to generate run_ids
	events    events
	scheduled int // number of events scheduled so far
	wake      chan struct{}
	closed    chan struct{}
}

// NewNetwork returns an empty network whose packet latencies are determined by seed. The caller
// must call Close.
func NewNetwork(seed uint64) *Network {
	n := &Network{
		random: rand.New(rand.NewPCG(seed, 0)),
		lua:    newInterpreter(),
		wake:   make(chan struct{}, 1),
		closed: make(chan struct{}),
	}
	go n.run()
	return n
}

// Close resets all connections and stops the network's goroutine.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.servers {
		for _, c := range s.conns {
			c.fail(errReset)
		}
	}
	close(n.closed)
}

func (n *Network) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-n.closed:
			return
		case <-n.wake:
		case <-timer.C:
		}
		n.mu.Lock()
		for len(n.events) > 0 && !n.events[0].at.After(time.Now()) {
			heap.Pop(&n.events).(event).run()
		}
		if len(n.events) > 0 {
			timer.Reset(time.Until(n.events[0].at))
		}
		n.mu.Unlock()
	}
}

// at schedules f to run at time t. n.mu must be held, and is also held when f runs.
func (n *Network) at(t time.Time, f func()) {
	n.scheduled++
	heap.Push(&n.events, event{t, n.scheduled, f})
	// If the new event is the earliest, run must reset its timer.
	if n.events[0].number == n.scheduled {
		signal(n.wake)
	}
}

// signal wakes the receiver of c without blocking. c must have a buffer of one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

type event struct {
	at     time.Time
	number int
	run    func()
}

// events is a min-heap ordered by time. Simultaneous events run in the order they were scheduled.
type events []event

func (e events) Len() int      { return len(e) }
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e events) Less(i, j int) bool {
	return e[i].at.Before(e[j].at) || e[i].at.Equal(e[j].at) && e[i].number < e[j].number
}
func (e *events) Push(x any) { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}
