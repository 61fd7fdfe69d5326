package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
)

const (
	// The pause between two reads of a key doubles within these bounds.
	minReadPause = 50 * time.Millisecond
	maxReadPause = time.Second

	// minProlongation is far above the error with which a read measures the end of a key.
	minProlongation = 100 * time.Millisecond

	// searchLimit covers the time between two extensions with the default TTL.
	searchLimit = 4 * time.Second
)

// Search is [List.Watch] for masters that were just examined. Without keys, it reads a sample of the locks in use.
func (l List) Search(ctx context.Context, h Health, quorum int, keys []string) *Finding {
	l.unreachable = map[int]bool{}
	for i, m := range h.Masters {
		l.unreachable[i] = !m.Reachable
	}
	if deadline, ok := ctx.Deadline(); ok { // the result of the examination must still be in time
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	if len(keys) == 0 {
		keys = l.sample(ctx)
	}
	return l.Watch(ctx, quorum, keys, searchLimit)
}

// Watch returns a finding if a client whose list does not fit has one of the keys. Otherwise it returns nil.
// Each of these signs is enough:
//
//   - The numbers in the other client's stamp cannot fit those of this client, whichever servers
//     it uses. An example is a quorum of 1 of 1 beside 3 of 5.
//   - The numbers would fit if the other client used only servers of this list, but its stamp shows
//     that it uses another one, see [List.lacksServerOf].
//   - The other client extends its key, although a quorum of this list lacks that key. This sign
//     needs no stamp, so it also shows earlier releases and other libraries.
//
// A key without a telling stamp may be left over, or belong to an attempt that fails. Then no client extends it. So Watch reads a key
// that a quorum lacks until it is gone or extended, for at most limit.
func (l *List) Watch(ctx context.Context, quorum int, keys []string, limit time.Duration) *Finding {
	began := time.Now()
	var strays map[string]*holding
	for pause := minReadPause; len(keys) > 0; pause = min(2*pause, maxReadPause) {
		v := l.read(ctx, keys)
		earlier := strays
		strays, keys = map[string]*holding{}, nil
		for _, h := range v.holdings {
			if l.Fits(quorum, h.value) {
				continue
			}
			if f := l.judge(quorum, v, h, earlier[h.id()]); f != nil {
				return f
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
			return nil
		}
	}
	return nil
}

// judge returns a finding if a holding belongs to a list that does not fit. before is the same holding as a stray, or nil.
func (l *List) judge(quorum int, v view, h, before *holding) *Finding {
	other, stamped := stampOf(h.value)
	switch {
	case stamped && !l.fits(quorum, other, other.masters):
		return l.otherList(quorum, h.key, h.value, "")
	case stamped && !l.fits(quorum, other, other.masters-1) && l.lacksServerOf(other, v, h):
		return l.otherList(quorum, h.key, h.value, ", some of which are not in this list")
	case before != nil && h.isStray(v, quorum) && h.endsAfter(before):
		return &Finding{FindingOtherList, fmt.Errorf("%s extends the lock %q, although a quorum of these masters does not have its key: "+
			"it uses other masters or another quorum, or masters have lost data; %s", ownerOf(h.value), h.key, twoHolders)}
	}
	return nil
}

const twoHolders = "both can hold that lock at the same time"

func (l *List) otherList(quorum int, key, value, detail string) *Finding {
	other, _ := stampOf(value)
	return &Finding{FindingOtherList, fmt.Errorf("%s uses the lock %q with a quorum of %d of %d masters%s, and this client has %d of %d: %s",
		ownerOf(value), key, other.quorum, other.masters, detail, quorum, len(l.servers), twoHolders)}
}

func ownerOf(value string) string { return cmp.Or(keyspace.OwnerOf(value), "another client") }

// lacksServerOf reports whether the other list has a server that this one lacks. A server may have several addresses, and a restart changes
// its run_id. So both must differ, and no master may have started after the grant.
func (l *List) lacksServerOf(other stamp, v view, h *holding) bool {
	canTell := other.runIDs != 0 && len(v.runIDs) == len(l.servers) && v.lastStart.Before(h.granted.Add(time.Second))
	return canTell && len(h.ends) < other.masters &&
		!sumsTo(l.addresses, other.masters, other.addresses) && !sumsTo(v.runIDs, other.masters, other.runIDs)
}

// isStray reports whether a quorum has answered without the value. That cannot happen to a holder whose list fits.
func (h *holding) isStray(v view, quorum int) bool {
	mayBeExtended := !keyspace.IsKept(h.value)
	return mayBeExtended && v.answers[h.key]-len(h.ends) >= quorum
}

func (h *holding) endsAfter(before *holding) bool {
	for master, end := range h.ends {
		if earlier := before.ends[master]; !earlier.IsZero() && end.Sub(earlier) > minProlongation {
			return true
		}
	}
	return false
}
