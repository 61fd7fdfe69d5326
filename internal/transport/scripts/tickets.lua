-- The wait list and reservations; see docs/design/how-it-works.md for the rules. Safety does not
-- depend on this file, handover.lua or waiting.lua: they write a lock key only if it is free, and
-- delete it only if it holds a reservation.
--
-- The wait list is a string of tickets, each followed by a space. It is kept sorted so that all
-- masters choose the same waiter.
--
-- luacheck: read globals values format_int set delete

local LIST_TTL = 60000 -- how long the wait list outlives its last write, in milliseconds
local TIME_DIGITS = 16 -- length of the timestamp at the start of a ticket
local NEXT_SUFFIX = ':fence' -- turns a lock name into the message "you are next"; see ticket.go

-- precedes reports whether ticket a sorts before ticket b in byte order. Lua's < operator cannot be
-- used, because it compares strings according to the server's locale.
local function precedes(a, b)
  -- Comparing the timestamps is faster than the loop below.
  local since_a, since_b = tonumber(a:sub(1, TIME_DIGITS)), tonumber(b:sub(1, TIME_DIGITS))
  if since_a and since_b and since_a ~= since_b then return since_a < since_b end
  if a == b then return false end
  local i = 1
  while a:byte(i) == b:byte(i) do i = i + 1 end
  return (a:byte(i) or -1) < (b:byte(i) or -1)
end

-- parse_ticket parses '<timestamp><reader flag><reservation>-<channel>', as described in ticket.go.
local function parse_ticket(ticket)
  local OVERDUE_TIME = 400 -- the final part of a reservation; must match OverdueTime in ticket.go
  local reader, digits, channel = ticket:match('^(0?)(%d*)%-(.+)', TIME_DIGITS + 1)
  local reservation = channel and digits ~= '' and digits + 0
  local overdue_time = 0
  if reservation and reservation > OVERDUE_TIME then
    reservation, overdue_time = reservation - OVERDUE_TIME, OVERDUE_TIME
  end
  return {reads = reader == '0', reservation = reservation, overdue_time = overdue_time, channel = channel}
end

-- tickets returns the wait list, or '' if its key is missing or holds unrelated data.
local function tickets(r)
  local list = values[r.waiters]
  if list and list:find('^%d+%-') then return list end
  return ''
end

-- store_tickets replaces the wait list. An empty list deletes the key, unless the key holds
-- unrelated data.
local function store_tickets(r, list)
  if list == values[r.waiters] then return end
  if list ~= '' then
    set(r.waiters, list, 'PX', format_int(LIST_TTL))
  elseif tickets(r) ~= '' then
    delete(r.waiters, values[r.waiters])
  end
end

-- reserved_for returns the ticket that a key is reserved for, if any. A reservation is not a lock.
local function reserved_for(key) return values[key] and values[key]:match('^reserved for (.*)') end

-- reserve sets the lock aside for a ticket for ttl milliseconds, provided that the lock is free.
local function reserve(r, ticket, ttl)
  if not values[r.key] then set(r.key, 'reserved for ' .. ticket, 'PX', format_int(ttl)) end
end

-- may_take reports whether a key is reserved for the given ticket or for a later one.
local function may_take(key, ticket)
  local reserved = ticket and reserved_for(key)
  return reserved and not precedes(reserved, ticket)
end
