package redlock

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Only the caller at the front of a queue waits for a slot on the masters. The replies that grant its slot also show which others are free.
// It offers each of these to one caller behind it, and these callers ask at the same time.

// maxSurveyed bounds the slots that callers outside the queues ask for at one time. The rest of a burst gets offers, which cost far less.
const maxSurveyed = 4 * MaxSlots

// wait asks for any slot if it may. Then it waits for the front of the queue, or for an offer.
func (k slotted) wait(a acquisition) (*Lock, error) {
	l, over, err := k.askAtOnce(a)
	if over {
		return l, err
	}
	for {
		at := a.client.queues.enter(a.ctx, a.name, a.timeLeft(), caller{since: a.start, settings: a.settings, slots: k.slots})
		if at.offer != nil {
			if l, over, err = a.takeOffer(at); over {
				return l, err
			}
		}
		if at.offer == nil || at.queue != nil {
			return a.waitAt(at.after(err))
		}
	}
}

// askAtOnce asks for any slot, unless that would pass other callers of this client. It reports whether the call is over.
func (k slotted) askAtOnce(a acquisition) (l *Lock, over bool, err error) {
	queues := &a.client.queues
	inBurst := queues.surveyed.Add(int64(k.slots)) > maxSurveyed
	defer queues.surveyed.Add(-int64(k.slots))
	canWait := a.timeLeft() > a.client.core.reservation() // the queue may need that long to reach a free slot
	if canWait && queues.mustQueue(a.name, k.slots, inBurst) {
		return nil, false, nil
	}
	l, err = a.compete("")
	return l, a.endsWith(err), err
}

// takeOffer asks for the offered slot, and reports whether the call is over. Otherwise a caller at the front stays there.
func (a acquisition) takeOffer(at place) (l *Lock, over bool, err error) {
	over = true // even if a callback panics
	defer func() {
		if over && at.queue != nil {
			a.client.queues.leave(at.queue)
		}
	}()
	a.settings = new(*a.settings)
	a.settings.kind = at.offer
	l, err = a.compete("")
	return l, a.endsWith(err), err
}

// granted offers the free slots to the next callers. The first of them also goes to the front, so lost contests cannot starve it.
func (k slotted) granted(q *queue, g *grant, _ string) {
	survey := g.claim.survey
	free := decide(survey, survey.choice.(*vote.SlotChoice).OthersFree)
	g.queues.mu.Lock()
	defer g.queues.mu.Unlock()
	next := q.waiting.Front()
	for i := 0; i < len(free) && next != nil; i++ {
		element, c := next, next.Value.(*caller)
		if c.slots != k.slots {
			break
		}
		c.offer, next = offeredSlot{k, free[i]}, next.Next()
		if i > 0 {
			q.waiting.Remove(element)
			c.signal.Set()
		}
	}
	g.queues.advance(q)
}

// mustQueue reports whether a new caller enters the queue without an attempt. It never does so behind another kind of lock.
func (all *queues) mustQueue(name string, slots int16, inBurst bool) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[name]; q != nil && !q.lingers {
		return q.slots == slots
	}
	return inBurst
}

// offeredSlot is the [kind] of an attempt that knows its slot from the start. It competes as for an ordinary lock.
type offeredSlot struct {
	slotted
	slot int16
}

func (k offeredSlot) onMasters() transport.Kind {
	return transport.Kind{Slots: k.slots, Slot: k.slot, OnlySlot: true}
}

func (k offeredSlot) ask(ctx context.Context, a *attempt) { k.ordinary.ask(ctx, a) }

func (k offeredSlot) nextMove(b vote.Ballot, s vote.Standing) vote.Move {
	return k.ordinary.nextMove(b, s)
}

func (offeredSlot) adjustRound(*round) {}
