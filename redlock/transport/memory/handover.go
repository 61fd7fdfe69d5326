package memory

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func without(list []string, ticket string) (_ []string, wasFirst bool) {
	place := slices.Index(list, ticket)
	if place >= 0 {
		list = slices.Delete(list, place, place+1)
	}
	return list, place == 0
}

func (r *request) publish(channel, message string) bool {
	return r.keys.Publish != nil && r.keys.Publish(channel, message)
}

func (r *request) notify(list []string, message string) []string {
	for i, ticket := range list {
		if r.publish(parse(ticket).channel, message) {
			return list[i:]
		}
	}
	return nil
}

func (r *request) promote(list []string) { r.store(r.notify(list, r.Name+transport.NextSuffix)) }

func (r *request) cancel() bool {
	return r.ticket != "" && r.heir() == r.ticket && r.delete(r.key, transport.ReservedPrefix+r.ticket)
}

func (r *request) callReaders() {
	for _, ticket := range r.tickets() {
		if !transport.Reads(ticket) {
			break
		}
		r.publish(parse(ticket).channel, r.Name)
	}
}

func (r *request) withdraw() {
	if r.ticket == "" {
		return
	}
	if list, wasFirst := without(r.tickets(), r.ticket); wasFirst {
		r.promote(list)
	} else {
		r.store(list)
	}
}

func (r *request) handOver(reserves bool) (woken bool) {
	list, _ := without(r.tickets(), r.ticket)
	if list = r.notify(list, r.Name); len(list) == 0 {
		r.store(nil)
		return false
	}
	r.promote(list[1:])
	first := parse(list[0])
	if reserves && first.reservation > 0 {
		r.reserve(list[0], first.reservation)
	}
	if reserves && first.reads {
		r.callReaders()
	}
	return true
}

func (r *request) passOn() reply {
	switch {
	case r.announce():
		r.postpone()
		return reply{Token: transport.Yielded}
	case !r.wake:
		r.withdraw()
	case r.handOver(r.Keep == 0):
		return reply{Token: 1}
	}
	return reply{}
}
