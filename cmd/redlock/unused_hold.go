package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// unusedHoldPause is the time between two reads of a hold whose release is not confirmed.
const unusedHoldPause = 250 * time.Millisecond

// dropUnusedHold keeps redlock alive while the masters may have the minimum hold of a command that was not started, because the client
// repeats the release meanwhile. If it must give up, it tells the operator how to end the hold.
func (r *runner) dropUnusedHold(locks *redlock.Client, signals <-chan os.Signal) {
	token := r.lastToken.Load()
	if r.jobStarted || token == 0 || r.minHold <= r.ttl {
		return
	}
	signaled, stop := contextOf(signals)
	defer stop()
	ctx, cancel := clock.WithTimeout(signaled, clock.Runtime(), min(r.ttl, redlock.DefaultTTL))
	defer cancel()
	for ctx.Err() == nil {
		status, err := locks.Status(ctx, r.key, redlock.WithSlots(r.kind.slots))
		if err == nil && !r.mayBlock(status, token) {
			return
		}
		clock.Runtime().Sleep(ctx, unusedHoldPause)
	}
	r.print(fmt.Sprintf("warning: the command was not started, but the masters may keep lock %q for its minimum hold of %v\n"+
		"  -> until then, no run starts; when the masters answer again, this ends the hold:\n  %s", r.key, r.minHold, r.revokeLine(token)))
}

// mayBlock reports whether the grant with this token may keep other clients from the lock.
func (r *runner) mayBlock(status redlock.Status, token redlock.Token) bool {
	return slices.ContainsFunc(status.Holders, func(h redlock.Holder) bool {
		ours := h.Token == token || (h.Token == 0 || r.masters.strict) && h.Owner == r.ownerName()
		return ours && status.Slots[h.Slot].State != redlock.StateFree
	})
}

func (r *runner) ownerName() string {
	host, _ := os.Hostname()
	return cmp.Or(r.owner, fmt.Sprintf("%s:%d", host, os.Getpid()))
}

// revokeLine returns the command that ends the grant with this token, on the same masters. It leaves out URLs that may have a password.
func (r *runner) revokeLine(token redlock.Token) string {
	words, m := []string{"redlock", "revoke"}, &r.masters
	if m.strict { // the masters show their shared counter, not the token
		words = append(words, "--strict", "--owner", r.ownerName())
	} else {
		words = append(words, "--token", fmt.Sprint(token))
	}
	words = append(words, "--dead-at-my-risk")
	urls, note := strings.Join(m.urls, ","), ""
	if strings.ContainsAny(urls, "@?") {
		urls, note = "", "    # with the same masters in "+mastersVar
	}
	if urls != "" {
		words = append(words, "--masters", urls)
	}
	for _, name := range []string{"masters-file", "password-file", "tls-ca", "tls-cert", "tls-key", "quorum"} {
		if flag := r.cobra.Flag(name); flag.Changed {
			words = append(words, "--"+name, flag.Value.String())
		}
	}
	if strings.HasPrefix(r.key, "-") {
		words = append(words, "--", r.key)
	} else {
		words = slices.Insert(words, 2, r.key)
	}
	for i, word := range words {
		words[i] = shellWord(word)
	}
	return strings.Join(words, " ") + note
}
