-- The wait and leave operations, with which a client joins, polls and leaves the wait list.
--
-- luacheck: read globals call values has DONE LIST_TTL TIME_DIGITS NEXT_SUFFIX
-- luacheck: read globals format_int error_line refusal set delete precedes parse_ticket tickets
-- luacheck: read globals store_tickets reserved_for reserve may_take handover

local waiting
if has.wait or has.leave then
  local MAX_POLL_DELAY = 2 ^ 40 -- in milliseconds; another library's key may have any TTL

  -- last_ticket returns the last ticket in a list, unless that ticket is unusually long. It scans
  -- only the tail of the list, which is many times faster than matching a pattern.
  local function last_ticket(list)
    local TAIL_BYTES = 128
    local from = #list <= TAIL_BYTES and 1
    local space = list:find(' ', math.max(#list - TAIL_BYTES, 1), true)
    while space and space < #list do from, space = space + 1, list:find(' ', space + 1, true) end
    return space and from and list:sub(from, -2)
  end

  -- insert_ticket returns the list with the ticket inserted in order, if there is room, and whether
  -- the ticket is first in line.
  local function insert_ticket(list, ticket)
    local MAX_LIST_BYTES = 65536
    local entry = ticket .. ' '
    local listed_at = list:find(entry, 1, true)
    if listed_at then return list, listed_at == 1 end

    local latest = last_ticket(list)
    if latest and precedes(latest, ticket) then -- the usual case
      if #list < MAX_LIST_BYTES then list = list .. entry end
      return list, false
    end
    local offset = 0
    for other in list:gmatch('%S+ ') do
      if not precedes(other, entry) then break end
      offset = offset + #other
    end
    if offset < MAX_LIST_BYTES then list = list:sub(1, offset) .. entry .. list:sub(offset + 1) end
    return list, offset == 0
  end

  -- until_overdue returns the milliseconds until the client considers the key's reservation
  -- overdue, and the milliseconds until the reservation exceeds r.limit. It returns nothing if the
  -- key is not reserved, or if the reservation is too short ever to become overdue.
  local function until_overdue(r, key)
    local ticket = reserved_for(key)
    if not ticket then return end
    local waiter = parse_ticket(ticket)
    if waiter.overdue_time == 0 then return end
    local ttl = tonumber(call('PTTL', key))
    if not ttl then return end

    local until_due, until_limit = ttl - waiter.overdue_time, MAX_POLL_DELAY
    if r.limit then until_limit = until_due + r.limit - waiter.reservation end
    return math.min(until_due, until_limit), until_limit
  end

  -- drop_overdue deletes another client's overdue reservation. Any number of waiters may have
  -- disappeared along with that client, so unless the request comes from the next waiter, a roll
  -- call follows: the master wakes every waiter, clears the list and briefly blocks the lock. The
  -- waiters that are still alive rejoin with their original tickets. A request from a reader or for
  -- a slot never counts as coming from the next waiter.
  local function drop_overdue(r)
    local ROLL_CALL_TICKET = '0' -- sorts before every real ticket
    local ROLL_CALL_TTL = 150 -- how long the lock stays blocked, in milliseconds
    local overdue = (until_overdue(r, r.key) or 0) < 0 and reserved_for(r.key) ~= r.ticket
    if not overdue then return end
    local err = delete(r.key, values[r.key])
    if err then return end

    local first = tickets(r):match('^%S+')
    local client_is_next = not r.slots and not r.reader and (not first or first == r.ticket)
    if client_is_next then return end
    for ticket in tickets(r):gmatch('%S+') do
      local channel = parse_ticket(ticket).channel
      if channel then call('PUBLISH', channel, '') end
    end
    store_tickets(r, '')
    reserve(r, ROLL_CALL_TICKET, ROLL_CALL_TTL)
  end

  -- next_poll returns the milliseconds until a key expires or its reservation becomes overdue. Only
  -- the first waiter checks on a reservation before its own limit is reached.
  local function next_poll(r, key, is_first)
    local for_first, for_others = until_overdue(r, key)
    local remaining = is_first and for_first or for_others
    if not remaining then remaining = tonumber(call('PTTL', key)) or -1 end
    -- A key still exists when its TTL is 0, so poll 1 ms later. An unknown TTL (-1) yields 0.
    return math.min(remaining + 1, MAX_POLL_DELAY)
  end

  -- future_ticket returns the latest ticket in the list or the key, formatted as a reservation, if
  -- its timestamp is ahead of the client's time. The client must then take a later ticket;
  -- otherwise it would keep overtaking that waiter for as long as their estimates of the masters'
  -- time differ.
  local function future_ticket(r, key)
    if not r.time then return end
    local latest, reserved = last_ticket(tickets(r)), reserved_for(key)
    if not latest or (reserved and precedes(latest, reserved)) then latest = reserved end
    local since = latest and tonumber(latest:sub(1, TIME_DIGITS))
    if since and since > r.time + 0 then return 'reserved for ' .. latest end
  end

  -- wait adds the client's ticket to the list. It replies DONE if the client can take the lock now
  -- without overtaking another waiter. Otherwise the reply tells the client when to poll again,
  -- which is within max_delay milliseconds if that is given.
  local function wait(r, max_delay)
    -- An unchanged list is renewed only at this interval, because every write goes to disk.
    local LIST_RENEWAL = 5000
    if reserved_for(r.key) == r.ticket then return DONE end
    local free, old_list = not values[r.key], tickets(r)
    local unrelated_data = values[r.waiters] and old_list == ''
    if unrelated_data then
      if free then return DONE end
      return refusal(r.key)
    end

    local list, is_first = insert_ticket(old_list, r.ticket)
    local fresh = list == old_list and (tonumber(call('PTTL', r.waiters)) or 0) > LIST_TTL - LIST_RENEWAL
    local err
    if not fresh then err = set(r.waiters, list, 'PX', format_int(LIST_TTL)) end
    if (free and is_first) or may_take(r.key, r.ticket) then return DONE end

    -- The client may sleep only if it can count on a message: the lock must be taken, the ticket
    -- must be stored, and PUBLISH must work.
    if free or err then return refusal(r.key) end
    err = error_line(call('PUBLISH', 'quorumlock:', ''))
    if err then return refusal(r.key) end
    local delay = math.min(next_poll(r, r.key, is_first), max_delay or MAX_POLL_DELAY)
    return refusal(r.key, format_int(math.max(0, delay)))
  end

  -- leave removes the client's ticket. With r.wake, it also hands over a lock that is free or
  -- reserved for the client.
  local function leave(r)
    if r.wake then
      handover.cancel_reservation(r)
      if not values[r.key] then return handover.pass_on(r) end
      -- A client without a ticket may have taken the lock before this handover. Its release might
      -- not send a message, so a waiter has to poll.
      local too_late = not r.ticket and not reserved_for(r.key)
      if too_late then handover.notify(tickets(r), r.name .. NEXT_SUFFIX) end
    end
    handover.withdraw(r)
    return DONE
  end

  waiting = {
    drop_overdue = drop_overdue, next_poll = next_poll, future_ticket = future_ticket,
    wait = wait, leave = leave,
  }
end
