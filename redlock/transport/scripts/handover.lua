-- How a lock passes to the next waiting client, and how a client leaves the list.
--
-- luacheck: read globals call values has ANNOUNCEMENT allowed failure delete parse tickets store heir reserve

local handover
if has.release or has.leave or has.revoke or has.slots or has.readers and has.wait then
  -- without returns the list without a ticket, and whether that ticket was the first.
  local function without(list, ticket)
    local from = ticket and list:find(ticket .. ' ', 1, true)
    if not from then return list, false end
    return list:sub(1, from - 1) .. list:sub(from + #ticket + 1), from == 1
  end

  -- subscribed reports whether a message has reached a client that has subscribed to this very channel. It takes the answer to PUBLISH,
  -- which also counts the subscribers of patterns, such as a monitor. A similar channel that no client uses has only those.
  local unmonitored -- the beginning of channels that have shown no monitor in this batch
  local function subscribed(channel, receivers)
    if type(receivers) ~= 'number' or receivers == 0 then return false end
    local prefix = channel:match('^.*:')
    if not prefix or prefix == unmonitored then return true end
    local unused = prefix .. channel:sub(#prefix)
    local monitors = allowed('PUBLISH', unused, '') and tonumber(call('PUBLISH', unused, '')) or 0
    if monitors == 0 then unmonitored = prefix end
    return receivers > monitors
  end

  -- notify sends a message to the first client that is still connected. It returns the list from that client on, its ticket, the parts of
  -- that, and whether the message was sent. The user may lack the right to publish.
  local function notify(list, message)
    local from, space = 1, list:find(' ', 1, true)
    while space do
      local ticket = list:sub(from, space - 1)
      local waiter = parse(ticket)
      local receivers = waiter.channel and call('PUBLISH', waiter.channel, message)
      local sent = subscribed(waiter.channel, receivers)
      if sent or failure(receivers) then return from == 1 and list or list:sub(from), ticket, waiter, sent end
      from, space = space + 1, list:find(' ', space + 1, true)
    end
    return ''
  end

  -- promote stores a list that has a new first client. That client must look at the lock soon, because the one before it may never come.
  local function promote(r, list) store(r, (notify(list, r.name .. ':fence'))) end

  -- cancel deletes the client's reservation, and reports whether it had one.
  local function cancel(r) return r.ticket and heir(r.key) == r.ticket and not delete(r.key, values[r.key]) end

  -- call_readers wakes the readers before the first writer.
  local function call_readers(r)
    for ticket in tickets(r):gmatch('%S+') do
      local waiter = parse(ticket)
      if not waiter.reads then break end
      call('PUBLISH', waiter.channel, r.name)
    end
  end

  -- withdraw removes the client's ticket.
  local function withdraw(r)
    local list, was_first = without(tickets(r), r.ticket)
    if was_first then promote(r, list) else store(r, list) end
  end

  -- hand_over removes the client's ticket. Then it wakes the first client and removes its ticket too. It reports whether there was one.
  local function hand_over(r, reserves)
    local list, first, waiter, sent = notify(without(tickets(r), r.ticket), r.name)
    promote(r, first and list:sub(#first + 2) or '')
    if not first then return false end
    if reserves and sent and waiter.reservation then reserve(r, first, waiter.reservation + waiter.overdue_time) end
    if reserves and waiter.reads then call_readers(r) end
    return true
  end

  -- pass_on follows the end of a lock or a reservation. It returns the line for a release.
  local function pass_on(r)
    local channel = r.announce and r.waiters:match('.*:') .. 'free'
    local receivers = channel and allowed('PUBLISH', channel, '') and call('PUBLISH', channel, ANNOUNCEMENT)
    if r.yield and subscribed(channel, receivers) then -- the first client will look at the free lock, unless a handover comes before
      promote(r, (without(tickets(r), r.ticket)))
      return '2'
    end
    if values[r.waiters] and r.wake then return hand_over(r, not r.keep) and '1' or '0' end
    if r.ticket then withdraw(r) end
    return '0'
  end

  handover = {notify = notify, cancel = cancel, call_readers = call_readers, withdraw = withdraw, hand_over = hand_over, pass_on = pass_on}
end
