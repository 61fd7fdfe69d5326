package memory

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// leased returns the client's key with a new lease.
func (r *request) leased() entry {
	return entry{key: r.key, text: r.value, expires: expiry(r.nowMs, r.TTL.Milliseconds())}
}

// lost returns the reply for a holder whose key is missing.
func (r *request) lost() reply {
	if r.heir() != "" {
		return gone
	}
	return r.refusal(r.key)
}

func (r *request) acquire() reply {
	if taken := !r.free() && !r.ours() && !r.mayTake(); taken {
		return r.refusal(r.key)
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	if r.ours() {
		return reply{Token: counted}
	}
	done := r.setCounter(r.nextCounter(counted, r.Token))
	if failed(done) {
		return done
	}
	return r.set(r.leased(), done)
}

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

var tokenNote = regexp.MustCompile(`^\d+ `)

// noteToken returns done. It does nothing if that is a failure.
func (r *request) noteToken(counted transport.Token, done reply) reply {
	if counted <= r.Token || r.Strict || failed(done) {
		return done
	}
	key := transport.TokenKey(r.key)
	if r.read(key) == nil || tokenNote.MatchString(r.text(key)) {
		life := max(r.left(r.key), r.TTL.Milliseconds())
		r.set(entry{key: key, text: strconv.FormatInt(r.Token, 10) + " " + r.value, expires: expiry(r.nowMs, life)}, done)
	}
	return done
}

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
	return r.noteToken(counted, r.setCounter(max(counted, r.Token)))
}

func (r *request) repair() reply {
	if taken := !r.free() && !r.ours() && r.heir() == ""; taken {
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
	return r.noteToken(counted, done)
}

// keep reports whether it has ended the client's lock.
func (r *request) keep() bool {
	if !r.ours() {
		return false
	}
	life := r.Keep.Milliseconds()
	if left := r.left(r.key); left >= 0 {
		life = min(life, left)
	}
	if life == 0 {
		return r.delete(r.key, r.value)
	}
	r.keys.put(entry{key: r.key, text: r.value + transport.KeptSuffix, expires: r.nowMs + life})
	return true
}

func (r *request) release() reply {
	if r.cancel() {
		r.passOn()
		return gone
	}
	if r.Keep > 0 && r.keep() || r.Keep == 0 && r.delete(r.key, r.value) {
		return r.passOn()
	}
	if r.delete(r.key, revoked(r.value)) {
		r.passOn()
		return refusedAsRevoked(r.value)
	}
	r.withdraw()
	if repeated := r.Keep > 0 && r.text(r.key) == r.value+transport.KeptSuffix; repeated {
		return reply{}
	}
	return r.refusal(r.key)
}

func revoked(value string) string { return value + transport.RevokedSuffix }

func refusedAsRevoked(value string) reply {
	holder, _, _ := strings.Cut(revoked(value), "\n")
	return reply{Status: transport.Held, Holder: holder}
}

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
