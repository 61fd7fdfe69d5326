package transport

import "strings"

// A Redis user may be allowed a lock's key and counter, but not its wait list, which a release also
// references. Such a user can acquire the lock, so without this fallback each of its calls would
// block the other clients for a whole TTL.

// mayLackWaitList reports whether a release or revocation may have been refused only because
// it references the wait list.
func mayLackWaitList(r *Request, err error) bool {
	return DeniesKey(err) && r.Op.endsLock() && !strings.HasSuffix(r.waitersKey, CounterSuffix)
}

// runWithoutWaiters retries the single call in part after it was denied access to the wait list.
// The retry passes the counter key in place of the list, so the script finds no tickets and wakes
// no clients.
func (w *worker) runWithoutWaiters(part []Call, sources int) {
	call := &part[0]
	original, changed := call.Request, *call.Request // the other masters still use the original
	changed.waitersKey = CounterKey(call.Name)
	call.Request = &changed
	changed.boxed.secondKey = changed.waitersKey
	w.run(splitByCall(part), sources)
	call.Request = original
}
