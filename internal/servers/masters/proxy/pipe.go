package proxy

import (
	"net"
	"slices"
	"sync"
	"time"
)

// A pipe is one direction of a link: a queue between a reading goroutine and a delivering
// goroutine. Both hold proxy.mu except while waiting or doing I/O.
type pipe struct {
	*link
	dir     Direction
	changed *sync.Cond // signaled when the queue or a fault changes, a chunk is due, or on close
	queue   []chunk
	size    int  // queue size in bytes, including per-chunk overhead
	lost    bool // some bytes have been dropped
}

// A chunk is the result of one read. bytes is nil if the sender closed the connection.
type chunk struct {
	bytes []byte
	due   time.Time
}

const (
	maxQueued     = 1 << 20 // queue size in bytes at which a pipe stops reading
	readSize      = 32 << 10
	chunkOverhead = 64 // bytes
)

// run relays data until the link is closed. to is nil if the link has no server.
func (p *pipe) run(from, to *net.TCPConn) {
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() { p.read(from) })
	p.proxy.mu.Lock()
	defer p.proxy.mu.Unlock()
	for p.awaitChunk() {
		b := p.queue[0].bytes
		passes := p.applyFaults(b, to)
		p.remove(passes)
		if passes {
			p.proxy.mu.Unlock()
			to.Write(b) // ignore errors, so that the other direction outlives this receiver
			p.proxy.mu.Lock()
		}
	}
	for range len(p.queue) {
		p.remove(false)
	}
}

func (p *pipe) read(from *net.TCPConn) {
	buf := make([]byte, readSize)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			p.put(slices.Clone(buf[:n]))
		}
		if err != nil {
			p.put(nil)
			return
		}
	}
}

// put appends b to the queue, blocking while the queue is full. If the link is closed, b is
// discarded.
func (p *pipe) put(b []byte) {
	p.proxy.mu.Lock()
	defer p.proxy.mu.Unlock()
	due := time.Now().Add(p.proxy.delays[p.dir])
	if p.dir == Requests && psync.Match(b) {
		p.replicates = true
	}
	if p.dir == Replies && p.replicates {
		due = due.Add(p.proxy.lag)
		if b == nil && p.proxy.lag > 0 {
			p.reset() // the master is gone, so the lagging bytes are lost
		}
	}
	for p.size >= maxQueued && !p.ended {
		p.changed.Wait()
	}
	if !p.ended {
		p.queue = append(p.queue, chunk{b, due})
		p.size += len(b) + chunkOverhead
		p.proxy.count().Of(p.dir).Held += int64(len(b))
		p.changed.Broadcast()
	}
}

// awaitChunk waits until the chunk at the head of the queue is neither delayed nor held. A
// partition overrides a hold, so held chunks are dropped too. It returns false if the link is
// closed.
func (p *pipe) awaitChunk() bool {
	for !p.ended {
		switch {
		case len(p.queue) == 0:
			p.changed.Wait()
		case time.Now().Before(p.queue[0].due):
			timer := time.AfterFunc(time.Until(p.queue[0].due), func() {
				p.proxy.mu.Lock() // ensures that Wait has started
				defer p.proxy.mu.Unlock()
				p.changed.Broadcast()
			})
			p.changed.Wait()
			timer.Stop()
		case p.proxy.modes[p.dir] == hold && !p.proxy.cut:
			p.changed.Wait()
		default:
			return true
		}
	}
	return false
}

// applyFaults applies the active faults to b and reports whether it should be delivered. A nil b
// means that the sender closed its connection. applyFaults may close or reset the link, and it
// records each request that passes in lastRequest.
func (p *pipe) applyFaults(b []byte, to *net.TCPConn) (passes bool) {
	switch isEnd := b == nil; {
	case isEnd && to == nil:
		p.close()
	case p.proxy.loses(p.dir):
		p.lost = true // the link is reset when the fault is lifted
	case isEnd && p.dir == Requests:
		to.CloseWrite() // the client may still expect replies; the server closes after sending them
	case isEnd:
		p.close()
	case p.dir == Replies && p.proxy.loseReply && p.isResult(b):
		p.proxy.loseReply = false
		p.proxy.count().Broken++
		p.reset()
	default:
		if p.dir == Requests {
			p.lastRequest = b
		}
		return true
	}
	return false
}

// remove dequeues the first chunk and counts it as either passed or swallowed.
func (p *pipe) remove(passes bool) {
	n := len(p.queue[0].bytes)
	p.queue[0] = chunk{}
	p.queue = p.queue[1:]
	p.size -= n + chunkOverhead
	p.changed.Broadcast()
	t := p.proxy.count().Of(p.dir)
	t.Held -= int64(n)
	if passes {
		t.Passed += int64(n)
	} else {
		t.Swallowed += int64(n)
	}
}
