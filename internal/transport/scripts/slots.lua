-- Locks with slots. Each slot is an ordinary lock and all slots share one wait list, so the
-- functions here only choose the slot that an ordinary operation runs on. Confirm and extend arrive
-- as ordinary requests on their slot's keys. See docs/design/proofs/slots.md for the rules.
--
-- luacheck: read globals values has DONE GONE HELD_BY REVOKED delete precedes tickets
-- luacheck: read globals reserved_for may_take handover waiting lock

local slots
if has.slots then
  slots = {}

  -- The ranks of a slot from the client's point of view, best first.
  local OWNED, RESERVED, FREE, RESERVED_FOR_LATER, TAKEN = 1, 2, 3, 4, 5

  -- key_of returns a slot's lock key. In KEYS, the wait list is followed by a lock key and a
  -- counter for each slot.
  local function key_of(r, slot) return KEYS[r.keys + 2 * slot + 1] end

  -- for_slot returns a view of r as an ordinary request on one slot.
  local function for_slot(r, slot)
    return setmetatable({key = key_of(r, slot), counter = KEYS[r.keys + 2 * slot + 2]}, {__index = r})
  end

  local function rank(r, slot)
    local key = key_of(r, slot)
    if not values[key] then return FREE end
    if values[key] == r.value then return OWNED end
    if not r.ticket or not may_take(key, r.ticket) then return TAKEN end
    if reserved_for(key) == r.ticket then return RESERVED end
    return RESERVED_FOR_LATER
  end

  -- survey returns the best available slot, if any, searching from the requested one. It also
  -- returns the holder of each unavailable slot, as one tab-separated field per slot.
  local function survey(r)
    local holders, best, best_rank = {}, nil, TAKEN
    for step = 0, r.slots - 1 do
      local slot = (r.slot + step) % r.slots
      local slot_rank = rank(r, slot)
      if slot_rank < best_rank then best, best_rank = slot, slot_rank end
      local holder = ''
      if slot_rank == TAKEN then holder = values[key_of(r, slot)]:match('^[^\t\n]+') or '?' end
      holders[slot + 1] = holder
    end
    return best, table.concat(holders, '\t', 1, r.slots)
  end

  -- report prefixes a reply line with the offered slot, if any, and the holders.
  local function report(offered, holders, line)
    local NO_SLOT = -1
    return 'S' .. (offered or NO_SLOT) .. '\t' .. holders .. '\t' .. line:match('^[^\t]*')
  end

  -- hand_over_free reserves each free slot for a waiter, until no waiters remain.
  local function hand_over_free(r)
    for slot = 0, r.slots - 1 do
      if not values[r.waiters] then break end
      if rank(r, slot) == FREE then handover.hand_over(for_slot(r, slot)) end
    end
  end

  -- drop_others deletes the client's keys and reservations in every slot but the requested one.
  -- This is safe because an attempt never switches slots after sending such a request.
  local function drop_others(r)
    -- An operator may have mistaken the attempt's keys for a holder's and revoked them.
    local revoked = r.value and r.value .. REVOKED
    for slot = 0, r.slots - 1 do
      if slot ~= r.slot then
        local slot_rank = rank(r, slot)
        if slot_rank == OWNED then
          delete(key_of(r, slot), r.value)
        elseif slot_rank == RESERVED then
          handover.cancel_reservation(for_slot(r, slot))
        elseif slot_rank == TAKEN and values[key_of(r, slot)] == revoked then
          delete(key_of(r, slot), revoked)
        end
      end
    end
  end

  -- acquire_any acquires the best available slot.
  local function acquire_any(r)
    if not r.ticket then hand_over_free(r) end -- waiters are served before a newcomer
    local best, holders = survey(r)
    if not best then return report(nil, holders, GONE) end
    local line = lock.acquire(for_slot(r, best))
    return report(best, holders, line)
  end

  function slots.acquire(r)
    if r.any_slot then return acquire_any(r) end
    drop_others(r)
    return lock.acquire(for_slot(r, r.slot))
  end

  function slots.repair(r)
    drop_others(r)
    return lock.repair(for_slot(r, r.slot))
  end

  function slots.release(r)
    drop_others(r)
    return lock.release(for_slot(r, r.slot))
  end

  function slots.revoke(r) return lock.revoke(for_slot(r, r.slot)) end

  if waiting then
    -- waiters_ahead counts the waiters in line ahead of the client, up to the number of slots.
    local function waiters_ahead(r)
      local ahead = 0
      for other in tickets(r):gmatch('%S+') do
        if not precedes(other, r.ticket) or ahead == r.slots then break end
        ahead = ahead + 1
      end
      return ahead
    end

    -- availability returns the number of slots open to the client, and which of the other slots may
    -- become free first. Only the first waiter watches reservations; see next_poll.
    local function availability(r, is_first)
      local open, soonest, shortest = 0, r.slot, math.huge
      for slot = 0, r.slots - 1 do
        if rank(r, slot) < TAKEN then
          open = open + 1
        else
          local delay = waiting.next_poll(r, key_of(r, slot), is_first)
          if delay < shortest then soonest, shortest = slot, delay end
        end
      end
      return open, soonest
    end

    local function drop_all_overdue(r)
      for slot = 0, r.slots - 1 do
        if reserved_for(key_of(r, slot)) then waiting.drop_overdue(for_slot(r, slot)) end
      end
    end

    -- wait offers the client a slot if one is reserved for it, or if there are more open slots than
    -- waiters ahead of it.
    function slots.wait(r)
      for slot = 0, r.slots - 1 do
        local future = waiting.future_ticket(r, key_of(r, slot))
        if future then
          local holders = future .. string.rep('\t' .. future, r.slots - 1)
          return report(nil, holders, HELD_BY .. future)
        end
      end
      drop_all_overdue(r)
      local best, holders = survey(r)
      if best and rank(r, best) == RESERVED then return report(best, holders, DONE) end

      local ahead = waiters_ahead(r)
      local open, soonest = availability(r, ahead == 0)
      if ahead >= open then best = nil end
      local line = waiting.wait(for_slot(r, soonest))
      return report(best, holders, line)
    end

    -- leave removes the client's ticket. With r.wake, it also hands over every slot that is free or
    -- reserved for the client.
    function slots.leave(r)
      drop_all_overdue(r)
      if not r.wake then return waiting.leave(for_slot(r, r.slot)) end
      drop_others(r)
      local line = waiting.leave(for_slot(r, r.slot))
      hand_over_free(r)
      return line
    end
  end
end
