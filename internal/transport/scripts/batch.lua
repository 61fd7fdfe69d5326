-- The script executes a batch of requests in order, as if each had been sent on its own. Batching
-- pays off because starting the script accounts for most of the cost of a call.
--
-- The script is the concatenation of the files in this folder, in the order listed in script.go.
-- This file comes first and reads the clock and the keys. To audit the lock, continue with
-- keys.lua, grant.lua, plain.lua and lock.lua.
--
-- Redis runs the script from the top on every call, and creating all of its functions would cost
-- more than executing a request. Most batches therefore return from plain.lua, and several files
-- define their functions only if the batch may need them. Also for speed, a constant that only one
-- function uses is often declared inside it, and `text + 0` is preferred to tonumber(text).
--
-- KEYS  Two keys per request: the lock key, then the counter if the request carries a token, or
--       else the wait list. The extra keys for slots and readers follow all of these pairs.
-- ARGV  Two arguments per request: the value (the ticket, for wait and leave) and the action,
--       '<op> [<token>] [<field>[=<text>]]...', such as 'extend 17 short lease=500'. A bare token
--       means acquire. If the batch contains a token or a reader, three more arguments follow: the
--       default lease, the default retention, and the requested footer ('', 'time' or 'uptime').
--       ' evictions' may follow the footer's name, and then a list for identify.lua.
--
-- The operations are acquire, confirm, extend, repair, skip, release, revoke, wait, leave and record.
-- Each takes a request r with the following fields. Durations are in milliseconds unless noted.
--
--   op            the operation
--   name          the lock name
--   key           the key of the lock, or of one of its slots
--   counter       the key of the counter
--   waiters       the key of the wait list
--   value         the value that identifies the holder; never reused after its release
--   token         the fencing token; for acquire, a proposal, or 0 to count without a clock
--   token_digits  the token as a string
--   spare         how many tokens just below the new counter an acquire also takes
--   lease         the TTL of the lock key
--   retention     the TTL of the counter; 0 means that it never expires
--   ticket        the client's place in line
--   limit         how long another client's reservation may last before it is overdue, even if that
--                 client's ticket asks for longer
--   time          the client's estimate of the masters' time in microseconds; new tickets only
--   wake          hand the lock over to the first waiter if it is free
--   keep          the remainder of the minimum hold
--   failed        the minimum hold must record that the holder's job has failed
--   finished      the holder being revoked has sent its release, or the run being recorded has ended
--   slots, slot   the number of slots, and the requested slot
--   any_slot      any other slot is acceptable too
--   reader        the client is a reader
--   bound         the tokens between the reader's token and this one are skipped
--   earliest      a proposal is used only if this master's clock has reached this time
--   min_uptime    the uptime, in seconds, below which this master is still rejoining
--   joins         another reader of the same client holds the entry, so acquire must not create it
--   keys          the index in KEYS of the request's extra keys, which start with the wait list
--   short         this extension's lease is shorter than the lock's TTL
--
-- The reply consists of one line per request and an optional footer,
-- '<seconds> <microseconds> <uptime>'. If requested and available, 'V<count of evicted keys>'
-- follows on a line of its own. A request's line takes one of these forms:
--
--   <n>            Done. n is the counter, excluding skipped tokens. For release and leave, n is 1
--                  if a waiter was woken.
--   A<n>           Ahead: the counter n is greater than the token.
--   G              Gone: usually, the key does not exist. See Gone in transport.go.
--   H<ms> <value>  Held: the key holds another value. A waiter need not poll for ms milliseconds.
--   E<text>        A server error.
--   S<slot>...     The offered slot, each slot's holder and one of the lines above, tab-separated.

-- pcall returns errors instead of raising them, so one failing request does not abort the others.
local call = redis.pcall

local SECOND_US = 1000000

local keys, args = KEYS, ARGV
local last_action = #args -- index in args of the last request's action
local default_lease, default_retention
local footer = ''
local now -- this master's time in microseconds, read once per batch
local uptime = '0' -- in seconds; read only on request

-- An error in any of the reads below fails the whole batch before anything has been written.
local has_defaults = last_action % 2 == 1 -- three defaults follow the pairs of arguments
if has_defaults then
  local footer_kind, time = args[last_action], call('TIME')
  if time.err then return time end
  local evictions = ''
  if footer_kind ~= 'time' and footer_kind ~= '' then
    if footer_kind:find(' evictions', 1, true) then
      -- The server may have evicted a key to admit this very call, but evicts none during it.
      local info = call('INFO', 'stats')
      local count = not info.err and info:match('\nevicted_keys:(%d+)')
      if count then evictions = '\nV' .. count end
    end
    footer_kind = footer_kind:match('^%a+')
  end
  if footer_kind == 'uptime' then
    -- Reading the uptime here guarantees that it comes from the same server process as the votes.
    local info = call('INFO', 'server')
    if info.err then return info end
    uptime = info:match('uptime_in_seconds:(%d+)') or '0' -- negative if the clock was set back
  end
  now = time[1] * SECOND_US + time[2]
  if footer_kind ~= '' then footer = '\n' .. time[1] .. ' ' .. time[2] .. ' ' .. uptime .. evictions end
  default_lease, default_retention = args[last_action - 2], args[last_action - 1]
  last_action = last_action - 3
end

-- values caches the value of each key in the batch. The entry is nil or false if the key is missing
-- or is not a string. The table is presized, because an empty one would have to grow twice.
local values = {[keys[1]] = false, [keys[#keys]] = false}
local texts = call('MGET', unpack(keys))
if texts.err then -- the user may not run MGET
  for i, key in ipairs(keys) do
    local result = call('GET', key)
    if type(result) == 'table' and not result.err:find('WRONGTYPE') then return result end
    texts[i] = type(result) == 'string' and result
  end
end
for i = 1, #keys do
  if texts[i] then values[keys[i]] = texts[i] end
end
