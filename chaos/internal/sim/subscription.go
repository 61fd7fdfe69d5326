package sim

import (
	"context"
	"slices"
	"time"
)

// Subscription timing, mirroring [transport.Redis].
const (
	handshakeTrips    = 2 // round trips before SUBSCRIBE: TCP and HELLO
	minSubscribePause = 10 * time.Millisecond
	maxSubscribePause = 2 * time.Second
	pingInterval      = 12 * time.Second
	pingTimeout       = 3 * time.Second
)

// A subscription is a connection over which a master pushes messages to a client. Link faults treat
// SUBSCRIBE as a request and each message as a reply.
type subscription struct {
	link    *link
	ctx     context.Context
	channel string
	notify  func(message string)
	backoff time.Duration // delay before reconnecting
	arrival time.Duration // when the last message arrives; the next cannot overtake it
}

// Subscribe implements [transport.Subscriber].
func (l *link) Subscribe(ctx context.Context, channel string, notify func(string)) {
	s := &subscription{link: l, ctx: ctx, channel: channel, notify: notify, backoff: minSubscribePause}
	l.master.kernel.after(0, &l.client.host, s.connect)
}

func (s *subscription) connect() {
	l := s.link
	if s.ctx.Err() != nil {
		return
	}
	if l.loses(&l.loseRequest) {
		s.reconnectAfter(pingTimeout)
		return
	}
	handshake := 2 * handshakeTrips * (latency + l.distance)
	l.master.kernel.after(handshake+l.delay(&l.lateRequest), &l.master.host, s.accept)
}

// accept handles SUBSCRIBE on the master.
func (s *subscription) accept() {
	m := s.link.master
	switch {
	case m.down:
		s.disconnect()
	case s.send(""): // the empty message confirms the subscription
		s.backoff = minSubscribePause
		m.subscriptions = append(m.subscriptions, s)
	default:
		s.reconnectAfter(pingTimeout)
	}
}

// send sends a message to the client. It returns false if the message is lost.
func (s *subscription) send(message string) bool {
	l, k := s.link, s.link.master.kernel
	if l.loses(&l.loseReply) {
		return false
	}
	s.arrival = max(s.arrival, k.now+l.delay(&l.lateReply))
	k.after(s.arrival-k.now, &l.client.host, func() {
		if s.ctx.Err() == nil {
			s.notify(message)
		}
	})
	return true
}

// disconnect closes the master's end of the connection. If the link is partitioned, the client does
// not notice until its next PING.
func (s *subscription) disconnect() {
	if s.link.blocked() {
		s.reconnectAfter(pingInterval + pingTimeout)
	} else {
		s.reconnectAfter(latency + s.link.distance)
	}
}

func (s *subscription) reconnectAfter(d time.Duration) {
	c := s.link.client
	c.world.kernel.after(d+s.backoff/2+c.Host.Random(s.backoff/2), &c.host, s.connect)
	s.backoff = min(2*s.backoff, maxSubscribePause)
}

// closed reports whether the master knows that the client closed the connection. It cannot find out
// while the link is partitioned.
func (s *subscription) closed() bool {
	return (s.ctx.Err() != nil || s.link.client.host.crashed) && !s.link.blocked()
}

// publish sends message on channel and reports whether there was a subscriber. Like PUBLISH, it
// counts subscribers that cannot receive the message.
func (m *master) publish(channel, message string) (subscribed bool) {
	m.subscriptions = slices.DeleteFunc(m.subscriptions, (*subscription).closed)
	for _, s := range m.subscriptions {
		if s.channel == channel {
			s.send(message)
			subscribed = true
		}
	}
	return subscribed
}
