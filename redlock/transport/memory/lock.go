package memory

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/lock.lua. It has the operations on an ordinary lock, in the same order
// and under the same names. docs/design/proofs/tokens.md has them as a table, with the proof.
//
// Requests may arrive late, twice, or in another order. So all operations keep these rules:
//
//   - No operation lowers a counter.
//   - Only the release of a holder ends its key early, or the revocation of a holder that has finished.
//   - An operation writes the counter before it sets the key, because a real server may stop the
//     script in between. A counter that is too large does no harm.

// acquire sets the key and raises the counter, if the lock is free. A reserved lock counts as free
// if it is reserved for this client, or for a client that has not waited as long.
func (r *request) acquire() reply {
	if taken := !r.free() && !r.ours() && !r.mayTake(); taken {
		return r.refusal(r.key)
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	if repeated := r.ours(); repeated {
		return reply{Token: counted}
	}
	done := r.setCounter(r.nextCounter(counted, r.Token))
	if failed(done) {
		return done
	}
	return r.set(r.leased(), done)
}

// leased returns the lock's key with the client's value, and with a lease that begins now.
func (r *request) leased() entry {
	return entry{key: r.key, text: r.value, expires: expiry(r.nowMs, r.TTL.Milliseconds())}
}

// confirm sets the counter to the client's token, if the client still has the key. It refuses a
// token below the counter, because another grant may have had the same token.
func (r *request) confirm() reply {
	if !r.ours() {
		return r.lost()
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	if counted > r.Token {
		return reply{Status: transport.Ahead, Token: counted}
	}
	return r.setCounter(r.Token)
}

// lost returns the reply for a holder whose value is no longer in the key. A reservation is not a
// lock, so a reserved key counts as gone.
func (r *request) lost() reply {
	if r.reservedFor() != "" {
		return gone
	}
	return r.refusal(r.key)
}

// tokenRecord matches the text that recordToken writes.
var tokenRecord = regexp.MustCompile(`^\d+ `)

// recordToken stores the holder's token in a key of its own if the counter is above that token, so
// that Status can still show it. The note lives as long as the lock's key. No operation reads the
// note, so its write may fail.
func (r *request) recordToken(counted transport.Token) {
	if counted <= r.Token || r.Strict {
		return
	}
	key := transport.TokenKey(r.key)
	if unrelatedData := r.read(key) != nil && !tokenRecord.MatchString(r.text(key)); unrelatedData {
		return
	}
	ttl := max(r.remaining(r.key), r.TTL.Milliseconds())
	note := strconv.FormatInt(r.Token, 10) + " " + r.value
	r.set(entry{key: key, text: note, expires: expiry(r.nowMs, ttl)}, reply{})
}

// extend prolongs the client's key, and raises the counter to the client's token. It never shortens
// the life of the key, because it may arrive after a later extension.
func (r *request) extend() reply {
	if !r.ours() {
		return r.lost()
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	longer := *r.read(r.key)
	longer.expires = max(longer.expires, r.nowMs+r.TTL.Milliseconds())
	r.keys.put(longer)
	done := r.setCounter(max(counted, r.Token))
	if !failed(done) {
		r.recordToken(counted)
	}
	return done
}

// repair sets the key of a lock that a quorum has granted, unless another client has the key. It
// also raises the counter to the client's token. A reservation does not keep a repair out.
func (r *request) repair() reply {
	if taken := !r.free() && !r.ours() && r.reservedFor() == ""; taken {
		return r.refusal(r.key)
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	done := r.setCounter(max(counted, r.Token))
	if !failed(done) && !r.ours() {
		done = r.set(r.leased(), done)
	}
	if !failed(done) {
		r.recordToken(counted)
	}
	return done
}

// keep ends the client's lock, but leaves the key in place for the rest of the minimum hold. It
// never prolongs the key. It returns false if the key is not the client's.
//
// keep appends [transport.KeptSuffix] to the key's value, so that the holder's requests no longer
// match it. So a late extension cannot prolong the key, and a late repair cannot take it back.
func (r *request) keep() bool {
	if !r.ours() {
		return false
	}
	ttl := r.Keep.Milliseconds()
	if left := r.remaining(r.key); left != noExpiry {
		ttl = min(ttl, left)
	}
	if ttl == 0 {
		return r.delete(r.key, r.value)
	}
	r.keys.put(entry{key: r.key, text: r.value + transport.KeptSuffix, expires: r.nowMs + ttl})
	return true
}

// release ends the client's lock, and passes the lock on. It also removes what is left of the
// client's wait: its ticket, or a reservation for it.
func (r *request) release() reply {
	if wasReserved := r.cancelReservation(); wasReserved {
		r.passOn()
		return gone
	}
	kept := r.Keep > 0 && r.keep()
	deleted := r.Keep == 0 && r.delete(r.key, r.value)
	if kept || deleted {
		return r.passOn()
	}
	if wasRevoked := r.delete(r.key, revoked(r.value)); wasRevoked {
		r.passOn()
		return refusedAsRevoked(r.value) // so that the holder learns of its loss
	}
	r.withdraw()
	if repeated := r.Keep > 0 && r.text(r.key) == r.value+transport.KeptSuffix; repeated {
		return reply{}
	}
	return r.refusal(r.key)
}

// revoke replaces the value of a holder's key, so that the holder cannot extend its lease. The key
// stays, because the holder may work until the key expires. docs/design/proofs/exclusion.md has the
// proof.
//
// revoke deletes the key only if the holder has finished. Either the request says so, or the holder
// has released the lock and the key remains only for its minimum hold.
func (r *request) revoke() reply {
	holder := r.text(r.key)
	kept := holder == r.value+transport.KeptSuffix
	if holder != r.value && holder != revoked(r.value) && !kept {
		return gone
	}
	if kept || r.Lapsed {
		r.keys.remove(r.key)
		return r.passOn()
	}
	r.replace(r.key, revoked(r.value))
	return refusedAsRevoked(r.value)
}

// revoked returns the value that replaces a holder's value when the holder is revoked.
func revoked(value string) string { return value + transport.RevokedSuffix }

// refusedAsRevoked returns the reply "held" that names the revoked form of a value as the holder.
func refusedAsRevoked(value string) reply {
	holder, _, _ := strings.Cut(revoked(value), "\n")
	return reply{Status: transport.Held, Holder: holder}
}
