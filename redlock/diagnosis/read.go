package diagnosis

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A view is what the masters show of some keys.
type view struct {
	holdings  []*holding
	answers   map[string]int // by key: the masters that have shown it, or that it is missing
	runIDs    []uint16       // the hashes of those that are known
	lastStart time.Time      // of any master, to within a second
}

// A holding is the value of one client under one key.
type holding struct {
	key, value string
	ends       map[int]time.Time // by master, on its clock; zero if the user may not run PTTL
	granted    time.Time         // by its token
}

func (h *holding) id() string { return h.key + "\n" + h.value }

// readScript returns the value of a lock, its counter, the time, and the milliseconds until it ends.
const readScript = `local function text(key)
  local answer = redis.pcall('GET', key)
  return type(answer) == 'string' and answer or ''
end
local time = redis.call('TIME')
return {text(KEYS[1]), text(KEYS[2]), time[1], time[2], tostring(tonumber(redis.pcall('PTTL', KEYS[1])) or -1)}`

// masterReplies has the replies of one master.
type masterReplies struct {
	info *redis.StringCmd
	keys []*redis.Cmd
}

// read returns what the masters show of the keys. It asks all at the same time.
func (l *List) read(ctx context.Context, keys []string) view {
	v := view{answers: map[string]int{}}
	for master, replies := range askEach(ctx, l, func(ctx context.Context, client redis.UniversalClient) (replies masterReplies) {
		pipe := client.Pipeline()
		replies.info = pipe.Info(ctx, "server")
		for _, key := range keys {
			replies.keys = append(replies.keys, pipe.Eval(ctx, readScript, []string{key, transport.CounterKey(key)}))
		}
		pipe.Exec(ctx) // each command has its own error
		return replies
	}) {
		if replies.info == nil {
			continue
		}
		var m MasterHealth
		m.parseInfo(replies.info.Val())
		if m.hasRunID() && l.servers[master].FixedAddress() != nil {
			v.runIDs = append(v.runIDs, transport.Hash(m.RunID))
		}
		for i, cmd := range replies.keys {
			if fields, err := cmd.StringSlice(); err == nil && len(fields) == 5 {
				v.add(master, m.Uptime, keys[i], fields)
			}
		}
	}
	return v
}

// add adds a reply to readScript.
func (v *view) add(master int, uptime time.Duration, key string, fields []string) {
	number := func(i int) int64 {
		n, _ := strconv.ParseInt(fields[i], 10, 64)
		return n
	}
	value, counted, now, left := fields[0], time.UnixMicro(number(1)), time.Unix(number(2), 1000*number(3)), number(4)
	v.answers[key]++
	if start := now.Add(-uptime); start.After(v.lastStart) {
		v.lastStart = start
	}
	readers, shared := transport.ParseReaders(value)
	switch {
	case shared:
		for _, r := range readers.Entries {
			if r.End.After(now) {
				v.holding(key, r.Value, time.UnixMicro(readers.Token)).ends[master] = r.End
			}
		}
	case value == "" || transport.IsReservation(value):
	case left < 0:
		v.holding(key, value, counted).ends[master] = time.Time{}
	default:
		v.holding(key, value, counted).ends[master] = now.Add(time.Duration(left) * time.Millisecond)
	}
}

func (v *view) holding(key, value string, granted time.Time) *holding {
	if i := slices.IndexFunc(v.holdings, func(h *holding) bool { return h.key == key && h.value == value }); i >= 0 {
		return v.holdings[i]
	}
	h := &holding{key: key, value: value, ends: map[int]time.Time{}, granted: granted}
	v.holdings = append(v.holdings, h)
	return h
}

// The bounds of the search for locks on one master.
const (
	maxSamplePages = 10 // of 1,000 keys
	maxSample      = 100
)

// sampleScript returns the next cursor, and the expiring keys that belong to the counters of one page. It uses only what the user is
// known to be allowed, because a denial would appear in ACL LOG.
const sampleScript = `if not (redis.acl_check_cmd and redis.acl_check_cmd('SCAN', '0')) then return {'0'} end
local page = redis.call('SCAN', ARGV[1], 'MATCH', '*:fence', 'COUNT', 1000)
local found = {page[1]}
for _, counter in ipairs(page[2]) do
  local key = counter:match('^{([^{}]*)}:fence$') or counter:sub(1, -7)
  local allowed = redis.acl_check_cmd('PTTL', key) and redis.acl_check_cmd('SET', counter, '')
  if allowed and (tonumber(redis.pcall('PTTL', key)) or 0) > 0 then found[#found + 1] = key end
end
return found`

// sample returns the keys of some locks that are in use, if this user may search for them.
func (l *List) sample(ctx context.Context) (keys []string) {
	for _, found := range askEach(ctx, l, func(ctx context.Context, client redis.UniversalClient) (found []string) {
		cursor := "0"
		for range maxSamplePages {
			page, _ := client.Eval(ctx, sampleScript, nil, cursor).StringSlice()
			if len(page) == 0 {
				break
			}
			cursor, found = page[0], append(found, page[1:]...)
			if cursor == "0" || len(found) >= maxSample {
				break
			}
		}
		return found[:min(len(found), maxSample)]
	}) {
		keys = append(keys, found...)
	}
	return slices.Compact(slices.Sorted(slices.Values(keys)))
}

// askEach returns the results of the masters that answer in time. An unreachable one has the zero value.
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
			client = limited(single, l.Timeout)
		}
		go func() { answer(ask(ctx, client)) }()
	}))
}
