package transport

import "strings"

// Skip this file unless you care about Redis users that were set up for version 0.1. Such a user
// may use the key of a lock and its counter, but not the list of waiting clients, which a release
// names too.

// suggestsLegacyRights reports whether a server may have refused a release or a revocation only because
// the request names the list of waiting clients.
func suggestsLegacyRights(r *Request, err error) bool {
	return DeniesKey(err) && r.Op.endsLock() && !strings.HasSuffix(r.waitersKey, CounterSuffix)
}

// runWithoutWaiters sends a call again that the server has refused because the user may not access
// the list of waiting clients. part must have only that call. The new request names the counter's
// key in place of the list. The script finds no tickets there, and so wakes no client.
func (w *worker) runWithoutWaiters(part []Call, text bool) {
	call := &part[0]
	original, changed := call.Request, *call.Request // the other masters still use the original
	changed.waitersKey, call.Request = CounterKey(call.Name), &changed
	changed.boxed.secondKey = changed.waitersKey
	w.run(oneByOne(part), text)
	call.Request = original
}
