-- Handing a lock over to the next waiter, and removing a client from the wait list.
--
-- luacheck: read globals call values has DONE NEXT_SUFFIX allowed error_line delete
-- luacheck: read globals parse_ticket tickets store_tickets reserved_for reserve

local handover
if has.release or has.leave or has.revoke or has.slots or (has.readers and has.wait) then
  -- remove_ticket returns the list without the ticket, and whether the ticket was first in line.
  local function remove_ticket(list, ticket)
    local from = ticket and list:find(ticket .. ' ', 1, true)
    if not from then return list, false end
    return list:sub(1, from - 1) .. list:sub(from + #ticket + 1), from == 1
  end

  local unmonitored -- a channel prefix found to have no pattern subscribers during this batch

  -- delivered reports whether a message reached a client subscribed to this exact channel.
  -- receivers is the result of PUBLISH, which also counts pattern subscribers such as monitors. To
  -- discount them, delivered publishes to a similar channel that no client uses.
  local function delivered(channel, receivers)
    if type(receivers) ~= 'number' or receivers == 0 then return false end
    local prefix = channel:match('^.*:')
    if not prefix or prefix == unmonitored then return true end
    local probe, monitors = prefix .. channel:sub(#prefix), 0
    if allowed('PUBLISH', probe, '') then
      local result = call('PUBLISH', probe, '')
      monitors = tonumber(result) or 0
    end
    if monitors == 0 then unmonitored = prefix end
    return receivers > monitors
  end

  -- notify sends a message to the first waiter that is still connected. It returns the list from
  -- that waiter on, the waiter's ticket both raw and parsed, and whether the message was delivered.
  -- If PUBLISH fails, for example because the ACL denies it, the waiter is assumed to be connected.
  local function notify(list, message)
    local from, space = 1, list:find(' ', 1, true)
    while space do
      local ticket = list:sub(from, space - 1)
      local waiter = parse_ticket(ticket)
      if waiter.channel then
        local receivers = call('PUBLISH', waiter.channel, message)
        local sent = delivered(waiter.channel, receivers)
        if sent or error_line(receivers) then
          if from > 1 then list = list:sub(from) end
          return list, ticket, waiter, sent
        end
      end
      from, space = space + 1, list:find(' ', space + 1, true)
    end
    return ''
  end

  -- promote stores a list whose first waiter has changed. It tells that waiter to poll soon,
  -- because its predecessor may never take the lock.
  local function promote(r, list)
    local remaining = notify(list, r.name .. NEXT_SUFFIX)
    store_tickets(r, remaining)
  end

  -- cancel_reservation deletes the client's reservation, if any, and reports whether it did.
  local function cancel_reservation(r)
    if not r.ticket or reserved_for(r.key) ~= r.ticket then return false end
    local err = delete(r.key, values[r.key])
    return not err
  end

  -- wake_readers wakes the readers that are in line ahead of the first writer.
  local function wake_readers(r)
    for ticket in tickets(r):gmatch('%S+') do
      local waiter = parse_ticket(ticket)
      if not waiter.reads then break end
      call('PUBLISH', waiter.channel, r.name)
    end
  end

  -- remind_readers tells every reader in the list to poll soon, and so to learn when a minimum hold
  -- expires. No handover marks that moment, so the readers would otherwise enter one by one. This
  -- includes the readers behind a writer, which may give up in the meantime.
  local function remind_readers(r, list)
    for ticket in list:gmatch('%S+') do
      local waiter = parse_ticket(ticket)
      if waiter.reads then call('PUBLISH', waiter.channel, r.name .. NEXT_SUFFIX) end
    end
  end

  -- withdraw removes the client's ticket from the wait list.
  local function withdraw(r)
    local list, was_first = remove_ticket(tickets(r), r.ticket)
    if was_first then
      promote(r, list)
    else
      store_tickets(r, list)
    end
  end

  -- hand_over removes the client's ticket, then wakes the first waiter and removes its ticket too.
  -- It reserves the lock for that waiter, provided that the message arrived and the ticket asks for
  -- a reservation, and wakes the readers directly behind a reader. It reports whether there was a
  -- waiter.
  --
  -- During a minimum hold, the lock cannot be reserved. The waiter's ticket then stays in the list,
  -- because the hold may expire before the waiter can rejoin. That requires a delivered message, or
  -- else a dead waiter's ticket would outlast every release.
  local function hand_over(r)
    local others = remove_ticket(tickets(r), r.ticket)
    local list, first, waiter, sent = notify(others, r.name)
    if not first then
      store_tickets(r, '')
      return false
    end
    local rest = list:sub(#first + 2) -- skip the ticket and its trailing space
    if r.keep and sent then
      notify(rest, r.name .. NEXT_SUFFIX)
      remind_readers(r, rest)
      store_tickets(r, list)
    else
      promote(r, rest)
      if sent and waiter.reservation then reserve(r, first, waiter.reservation + waiter.overdue_time) end
      if waiter.reads then wake_readers(r) end
    end
    return true
  end

  -- pass_on runs after a lock is released or a reservation is canceled, and hands the lock over if
  -- the request asks for it. It returns the reply line for a release.
  local function pass_on(r)
    local WOKEN = '1'
    if values[r.waiters] and r.wake then
      if hand_over(r) then return WOKEN end
    elseif r.ticket then
      withdraw(r)
    end
    return DONE
  end

  handover = {
    notify = notify, cancel_reservation = cancel_reservation, wake_readers = wake_readers,
    withdraw = withdraw, hand_over = hand_over, pass_on = pass_on,
  }
end
