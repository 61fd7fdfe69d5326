package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
)

const (
	// Exponential backoff bounds for rereading a key.
	minReadBackoff = 50 * time.Millisecond
	maxReadBackoff = time.Second

	// minExtension is how far a key's expiry must move to count as an extension. It is well
	// above the measurement error of a read.
	minExtension = 100 * time.Millisecond

	// searchLimit is long enough to span the interval between extensions at the default TTL.
	searchLimit = 4 * time.Second
)

// Search is like [List.Watch] for masters that were just examined, with result h. If keys is empty,
// it samples the locks in use. If it finds nothing, it records in h.Masters where it has given up;
// see [Unsearched].
func (l List) Search(ctx context.Context, h Health, quorum int, keys []string) *Finding {
	l.unreachable = map[int]bool{}
	for i, m := range h.Masters {
		l.unreachable[i] = !m.Reachable
	}
	if deadline, ok := ctx.Deadline(); ok { // leave the caller time to return its result
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var unsampled map[int]error
	if len(keys) == 0 {
		keys, unsampled = l.sample(ctx)
	}
	found, undecided := l.watch(ctx, quorum, keys, searchLimit)
	if found == nil {
		for i := range h.Masters {
			h.Masters[i].unsearched = cmp.Or(undecided[i], unsampled[i])
		}
	}
	return found
}

// Unsearched returns the reason why [List.Search] was incomplete on a master, or nil.
func Unsearched(m MasterHealth) error { return m.unsearched }

// Watch returns a finding if one of the keys is held by a client whose [List] does not fit l, and
// nil otherwise. Any one of the following is sufficient evidence:
//
//   - The list size and quorum in the other client's stamp (see [List.Stamp]) cannot fit this
//     client's, no matter which servers it uses: for example, 1 of 1 versus 3 of 5.
//   - They would fit if the other client used only servers from l, but its stamp shows that it uses
//     some other server; see [List.lacksServerOf].
//   - The other client extends its key even though the key is missing from a quorum of l. This
//     requires no stamp, so it also detects other libraries.
//
// A key without a conclusive stamp may be a leftover or belong to a failing attempt, in which case
// no client will extend it. Watch therefore polls a key that is missing from a quorum until it
// disappears or is extended, or until limit elapses.
func (l *List) Watch(ctx context.Context, quorum int, keys []string, limit time.Duration) *Finding {
	found, _ := l.watch(ctx, quorum, keys, limit)
	return found
}

// MisfitHolders reads a key, and returns the values in it for which [List.Misfit] has a finding, in
// sorted order. Unlike a refusal, it shows the values of readers.
func (l *List) MisfitHolders(ctx context.Context, quorum int, key string) (values []string) {
	for _, h := range l.read(ctx, []string{key}).holdings {
		if l.Misfit(quorum, key, h.value) != nil {
			values = append(values, h.value)
		}
	}
	slices.Sort(values)
	return values
}

// watch implements Watch. It also returns, by master index, why the lack of a finding proves nothing.
func (l *List) watch(ctx context.Context, quorum int, keys []string, limit time.Duration) (*Finding, map[int]error) {
	undecided := map[int]error{}
	began := time.Now()
	var strays map[string]*holding // first observation of each value that a quorum lacks
	for pause := minReadBackoff; len(keys) > 0; pause = min(2*pause, maxReadBackoff) {
		v := l.read(ctx, keys)
		maps.Copy(undecided, v.failures)
		earlier := strays
		strays, keys = map[string]*holding{}, nil
		for _, h := range v.holdings {
			if l.Fits(quorum, h.value) {
				continue
			}
			if f := l.checkHolding(quorum, v, h, earlier[h.id()]); f != nil {
				return f, nil
			}
			if h.isStray(v, quorum) {
				strays[h.id()] = cmp.Or(earlier[h.id()], h)
				keys = append(keys, h.key)
			}
		}
		left := limit - time.Since(began)
		if keys == nil || left <= 0 {
			break
		}
		keys = slices.Compact(slices.Sorted(slices.Values(keys)))
		select {
		case <-time.After(min(pause, left)):
		case <-ctx.Done():
			keys = nil
		}
	}
	for _, h := range strays {
		for master := range h.expiries {
			undecided[master] = fmt.Errorf("the key of lock %q is missing from a quorum, "+
				"and was neither extended nor removed within %v", h.key, time.Since(began).Round(time.Second))
		}
	}
	return nil, undecided
}

// checkHolding returns a finding if h belongs to a client whose list does not fit. before is an
// earlier observation of h as a stray, or nil.
func (l *List) checkHolding(quorum int, v view, h, before *holding) *Finding {
	other, stamped := stampOf(h.value)
	switch {
	case stamped && !l.fits(quorum, other, other.masters):
		return l.otherList(quorum, h.key, h.value, "")
	case stamped && !l.fits(quorum, other, other.masters-1) && l.lacksServerOf(other, v, h):
		f := l.otherList(quorum, h.key, h.value, ", some of which are not in this list")
		f.Err = fmt.Errorf("%w; but if they only name the same masters differently, a master's restart "+
			"can cause this error, so spell the addresses alike", f.Err)
		return f
	case before != nil && h.isStray(v, quorum) && h.extendedSince(before):
		err := fmt.Errorf("%s is extending lock %q, although its key is missing from a quorum of these masters: "+
			"it uses different masters or a different quorum, or masters have lost data; %s",
			ownerOf(h.value), h.key, twoHolders)
		return &Finding{FindingOtherList, err}
	}
	return nil
}

const twoHolders = "both clients can hold that lock at the same time"

func (l *List) otherList(quorum int, key, value, detail string) *Finding {
	other, _ := stampOf(value)
	err := fmt.Errorf("%s uses lock %q with a quorum of %d of %d masters%s, but this client uses %d of %d: %s",
		ownerOf(value), key, other.quorum, other.masters, detail, quorum, len(l.servers), twoHolders)
	return &Finding{FindingOtherList, err}
}

func ownerOf(value string) string { return cmp.Or(keyspace.OwnerOf(value), "another client") }

// lacksServerOf reports whether the other list includes a server that l does not. A server can have
// several addresses, and its run_id changes on restart, so both the addresses and the run_ids must
// differ, and no master may have started since the grant.
func (l *List) lacksServerOf(other stamp, v view, h *holding) bool {
	// Uptimes are in whole seconds, so lastStart may be up to a second too late.
	canTell := other.runIDs != 0 && len(v.runIDs) == len(l.servers) &&
		v.lastStart.Before(h.granted.Add(time.Second))
	return canTell && len(h.expiries) < other.masters &&
		!sumsTo(l.addresses, other.masters, other.addresses) &&
		!sumsTo(v.runIDs, other.masters, other.runIDs)
}

// isStray reports whether a quorum of masters replied without h's value, which cannot happen to a
// holder whose list fits. A key that is only being kept for its minimum hold is never a stray,
// because no client extends it.
func (h *holding) isStray(v view, quorum int) bool {
	mayBeExtended := !keyspace.IsKept(h.value)
	return mayBeExtended && v.answers[h.key]-len(h.expiries) >= quorum
}

// extendedSince reports whether h was extended on any master since before was read.
func (h *holding) extendedSince(before *holding) bool {
	for master, end := range h.expiries {
		if earlier := before.expiries[master]; !earlier.IsZero() && end.Sub(earlier) > minExtension {
			return true
		}
	}
	return false
}
