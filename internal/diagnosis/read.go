package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
)

// A view is the state of a set of keys as reported by the masters.
type view struct {
	holdings  []*holding
	answers   map[string]int // per key, how many masters reported its value or its absence
	failures  map[int]error  // by master index, why a key could not be read
	runIDs    []uint16       // hashes of the known run_ids
	lastStart time.Time      // most recent start time of any master, to within a second
}

// A holding is one client's value for one key.
type holding struct {
	key, value string
	expiries   map[int]time.Time // expiry per master, by its clock; zero if none or unknown
	granted    time.Time         // grant time, derived from the token
}

func (h *holding) id() string { return h.key + "\n" + h.value }

// readScript returns a lock's value, its counter, the server time, and the remaining TTL in
// milliseconds.
const readScript = `local function text(key)
  local answer = redis.pcall('GET', key)
  return type(answer) == 'string' and answer or ''
end
local time = redis.call('TIME')
return {text(KEYS[1]), text(KEYS[2]), time[1], time[2], tostring(tonumber(redis.pcall('PTTL', KEYS[1])) or -1)}`

// masterReplies holds one master's replies to a read.
type masterReplies struct {
	info *redis.StringCmd
	keys []*redis.Cmd
}

// read reads keys from all masters concurrently.
func (l *List) read(ctx context.Context, keys []string) view {
	readKeys := func(ctx context.Context, client redis.UniversalClient) (replies masterReplies) {
		pipe := client.Pipeline()
		replies.info = pipe.Info(ctx, "server")
		for _, key := range keys {
			cmd := pipe.Eval(ctx, readScript, []string{key, transport.CounterKey(key)})
			replies.keys = append(replies.keys, cmd)
		}
		pipe.Exec(ctx) // errors are checked per command
		return replies
	}
	all := askEach(ctx, l, readKeys)
	v := view{answers: map[string]int{}, failures: silent(l, all)}
	for master, replies := range all {
		if replies.info == nil { // askEach skipped an unreachable master
			continue
		}
		var m MasterHealth
		m.parseInfo(replies.info.Val())
		if m.hasRunID() && l.servers[master].FixedAddress() != nil {
			v.runIDs = append(v.runIDs, transport.Hash(m.RunID))
		}
		for i, cmd := range replies.keys {
			if fields, err := cmd.StringSlice(); err != nil {
				v.failures[master] = err
			} else if len(fields) == 5 {
				v.add(master, m.Uptime, keys[i], fields)
			}
		}
	}
	return v
}

// add merges one master's readScript reply into v.
func (v *view) add(master int, uptime time.Duration, key string, fields []string) {
	number := func(i int) int64 {
		n, _ := strconv.ParseInt(fields[i], 10, 64)
		return n
	}
	value := fields[0]
	grantedAt := time.UnixMicro(number(1)) // tokens are based on the time in microseconds
	now := time.Unix(number(2), 1000*number(3))
	ttlMillis := number(4)
	v.answers[key]++
	if start := now.Add(-uptime); start.After(v.lastStart) {
		v.lastStart = start
	}
	readers, shared := transport.ParseReaders(value)
	switch {
	case shared:
		for _, r := range readers.Entries {
			if r.End.After(now) {
				v.holding(key, r.Value, time.UnixMicro(readers.Token)).expiries[master] = r.End
			}
		}
	case value == "" || transport.IsReservation(value): // no holder
	case ttlMillis < 0: // the key has no expiry, or PTTL is not permitted
		v.holding(key, value, grantedAt).expiries[master] = time.Time{}
	default:
		v.holding(key, value, grantedAt).expiries[master] = now.Add(time.Duration(ttlMillis) * time.Millisecond)
	}
}

// holding returns the holding for key and value, creating it if necessary.
func (v *view) holding(key, value string, granted time.Time) *holding {
	matches := func(h *holding) bool { return h.key == key && h.value == value }
	if i := slices.IndexFunc(v.holdings, matches); i >= 0 {
		return v.holdings[i]
	}
	h := &holding{key: key, value: value, expiries: map[int]time.Time{}, granted: granted}
	v.holdings = append(v.holdings, h)
	return h
}

// Limits on scanning one master for locks.
const (
	maxSamplePages = 10 // at 1,000 keys per page
	maxSample      = 100
)

// sampleScript scans one page of counters and returns the next cursor, followed by the
// corresponding lock keys that have an expiry. It runs only commands that the user is known to be
// permitted, because a denial would appear in ACL LOG. If it cannot scan, it returns nothing.
const sampleScript = `if not (redis.acl_check_cmd and redis.acl_check_cmd('SCAN', '0')) then return {} end
local page = redis.call('SCAN', ARGV[1], 'MATCH', '*:fence', 'COUNT', 1000)
local found = {page[1]}
for _, counter in ipairs(page[2]) do
  local key = counter:match('^{([^{}]*)}:fence$') or counter:sub(1, -7)
  local allowed = redis.acl_check_cmd('PTTL', key) and redis.acl_check_cmd('SET', counter, '')
  if allowed and (tonumber(redis.pcall('PTTL', key)) or 0) > 0 then found[#found + 1] = key end
end
return found`

// ErrCannotScan is the reason why a search without lock names did not begin on a master.
var ErrCannotScan = errors.New("requires +scan and Redis 7 or later")

var errSampleLimit = fmt.Errorf("it gave up after %d,000 keys or %d locks; name your locks with --key",
	maxSamplePages, maxSample)

// sample returns the keys of some locks in use and, by master index, why there may be others.
func (l *List) sample(ctx context.Context) (keys []string, incomplete map[int]error) {
	all := askEach(ctx, l, sampleMaster)
	incomplete = silent(l, all)
	for master, s := range all {
		keys = append(keys, s.keys...)
		incomplete[master] = s.err
	}
	return slices.Compact(slices.Sorted(slices.Values(keys))), incomplete
}

// A masterSample holds the locks found on one master, and the reason if there may be others.
type masterSample struct {
	keys []string
	err  error
}

// sampleMaster does not count the marks of scheduled jobs toward its limits, because a job can have hundreds. One of
// them stands for its job, whose own lock is rarely held.
func sampleMaster(ctx context.Context, client redis.UniversalClient) masterSample {
	const (
		marksPerPage = 1000 / 3 // a mark has a counter, which lives twice as long
		maxMarkPages = 200      // enough for a hundred jobs that run every second
	)
	var locks []string
	marks, markOfJob := 0, map[string]string{}
	result := func(err error) masterSample {
		return masterSample{slices.AppendSeq(locks[:min(len(locks), maxSample)], maps.Values(markOfJob)), err}
	}
	for pages, cursor := 0, "0"; pages < maxSamplePages+min(marks/marksPerPage, maxMarkPages) && len(locks) <= maxSample; pages++ {
		page, err := client.Eval(ctx, sampleScript, nil, cursor).StringSlice()
		if len(page) == 0 {
			return result(cmp.Or(err, ErrCannotScan))
		}
		for _, key := range page[1:] {
			if job, isMark := keyspace.JobOfMark(key); !isMark {
				locks = append(locks, key)
			} else if marks++; len(markOfJob) < maxSample {
				markOfJob[job] = key
			}
		}
		if cursor = page[0]; cursor == "0" && len(locks) <= maxSample {
			return result(nil)
		}
	}
	return result(errSampleLimit)
}

// silent returns an error for each master that is missing from the results of askEach.
func silent[T any](l *List, results map[int]T) map[int]error {
	errs := map[int]error{}
	for master := range l.servers {
		if _, answered := results[master]; !answered {
			errs[master] = errors.New("no answer in time")
		}
	}
	return errs
}

// askEach calls ask concurrently for each master and returns the results that arrive in time, by
// master index. Masters known to be unreachable yield the zero value.
func askEach[T any](ctx context.Context, l *List, ask func(context.Context, redis.UniversalClient) T) map[int]T {
	ctx, cancel := context.WithTimeout(ctx, inspectionsTimeout(l.servers, l.Timeout))
	defer cancel()
	return maps.Collect(quorum.Ask(ctx, len(l.servers), func(i int, answer func(T)) {
		if l.unreachable[i] {
			answer(*new(T))
			return
		}
		client := l.servers[i].Client()
		if single, ok := transport.Unwrap(client).(*redis.Client); ok {
			client = withReplyTimeout(single, l.Timeout)
		}
		go func() { answer(ask(ctx, client)) }()
	}))
}
