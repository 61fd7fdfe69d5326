// Package simredis has Redis servers in memory, and faulty connections to them. Real go-redis clients dial them, and the servers run the
// Lua that they get. All waits use package time, so inside a bubble of testing/synctest they take virtual time.
//
// A server knows only strings, channels and scripts. It does not know users, replicas or clusters.
package simredis

import (
	"container/heap"
	"math/rand/v2"
	"sync"
	"time"
)

// A Network has servers and the links to them. One goroutine delivers all packets and runs all commands.
type Network struct {
	mu      sync.Mutex // guards all servers, links and connections
	random  *rand.Rand
	lua     *interpreter
	servers []*Server
	runs    int // of servers, for their run_ids
	events  events
	planned int // events so far
	wake    chan struct{}
	closed  chan struct{}
}

// NewNetwork returns an empty network. The seed decides how long each packet takes. The caller must call Close.
func NewNetwork(seed uint64) *Network {
	n := &Network{random: rand.New(rand.NewPCG(seed, 0)), lua: newInterpreter(), wake: make(chan struct{}, 1), closed: make(chan struct{})}
	go n.run()
	return n
}

// Close ends all connections and the network's goroutine.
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

// at plans a function. The caller holds mu, and so will the function.
func (n *Network) at(t time.Time, f func()) {
	n.planned++
	heap.Push(&n.events, event{t, n.planned, f})
	if n.events[0].number == n.planned {
		signal(n.wake)
	}
}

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

// events is a heap, with the earliest event first.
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
