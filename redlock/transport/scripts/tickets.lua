-- The list of waiting clients, and reservations. docs/design/how-it-works.md has the rules. Safety does not depend on them: this file and the next
-- two write the key of a lock only if it is free, and delete only reservations.
--
-- The list has the tickets in their order, with a space after each. So all masters choose the same client.
--
-- luacheck: read globals values whole set delete

local LIST_LIFE = 60000 -- after its last use, in milliseconds

-- precedes reports whether ticket a comes before ticket b, in the order of their bytes. Lua's < on texts follows the server's locale.
local function precedes(a, b)
  local since_a, since_b = tonumber(a:sub(1, 16)), tonumber(b:sub(1, 16)) -- faster than the loop
  if since_a and since_b and since_a ~= since_b then return since_a < since_b end
  if a == b then return false end
  local place = 1
  while a:byte(place) == b:byte(place) do place = place + 1 end
  return (a:byte(place) or -1) < (b:byte(place) or -1)
end

-- parse reads a ticket, '<since, in 16 digits><reader><reservation>-<channel>'. ticket.go describes it, and has the same constant.
local function parse(ticket)
  local OVERDUE_TIME = 400 -- the last part of a reservation
  local reader, reservation, channel = ticket:match('^(0?)(%d*)%-(.+)', 17)
  local life = channel and reservation ~= '' and reservation + 0
  local overdue_time = life and life > OVERDUE_TIME and OVERDUE_TIME or 0
  return {reads = reader == '0', reservation = life and life - overdue_time, overdue_time = overdue_time, channel = channel}
end

-- tickets returns the list. It is empty if its key has other data.
local function tickets(r)
  local list = values[r.waiters]
  return list and list:find('^%d+%-') and list or ''
end

-- store replaces the list, unless its key has other data.
local function store(r, list)
  if list == values[r.waiters] then return end
  if list ~= '' then return set(r.waiters, list, 'PX', whole(LIST_LIFE)) end
  return tickets(r) ~= '' and delete(r.waiters, values[r.waiters])
end

-- heir returns the ticket for which a key is reserved, if any. A reservation is not a lock.
local function heir(key) return values[key] and values[key]:match('^reserved for (.*)') end

-- reserve keeps a free lock for a ticket, for so many milliseconds.
local function reserve(r, ticket, life)
  if not values[r.key] then set(r.key, 'reserved for ' .. ticket, 'PX', whole(life)) end
end

-- may_take reports whether a key is reserved for this ticket, or for one that has not waited as long.
local function may_take(key, ticket)
  local reserved_for = ticket and heir(key)
  return reserved_for and not precedes(reserved_for, ticket)
end
