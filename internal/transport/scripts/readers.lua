-- Readers, and the writers that wait for them. docs/design/proofs/readers.md summarizes the
-- operations in a table and gives the proof.
--
-- While readers hold a lock, its key contains a reader list. Other clients look only at the first
-- line. Times are in milliseconds on this master's clock.
--
--   shared
--   <token> <priority>  Until the time <priority>, no reader may overtake a waiting writer.
--   <value>\t<expiry>   One entry per reader, latest expiry first. The entry is marked with a
--                       leading '+' if the list was open at the reader's last request.
--
-- Only an open list admits new readers. A list is open if its token equals the counter or any entry
-- is marked.
--
-- luacheck: globals now
-- luacheck: read globals call values uptime has SECOND_US DONE GONE AHEAD HELD_BY REVOKED TOLERANCE
-- luacheck: read globals OWN_TIME TIME_DIGITS NEXT_SUFFIX format_int refusal set delete
-- luacheck: read globals counter next_counter set_counter precedes parse_ticket tickets
-- luacheck: read globals store_tickets reserved_for reserve may_take handover waiting lock

local readers
if has.readers then
  readers = {}
  if not now then -- a writer is waiting for readers, and the batch contains no token
    local time = call('TIME')
    if time.err then return time end
    now = time[1] * SECOND_US + time[2]
  end

  local MILLISECOND_US = 1000
  local now_ms = math.floor(now / MILLISECOND_US)

  -- PRIORITY_TTL is how long a waiting writer keeps new readers out unless it renews its priority.
  local PRIORITY_TTL = 2000

  local function last_token_key(r) return KEYS[r.keys + 1] end

  -- unexpired strips the expired entries, which are at the end of the list.
  local function unexpired(entries)
    local TAIL_BYTES = 256
    while true do
      local entry, expiry = entries:sub(-TAIL_BYTES):match('(\n[^\n]*\t(%d+))$')
      if not entry or expiry + 0 >= now_ms then return entries end
      entries = entries:sub(1, #entries - #entry)
    end
  end

  -- read_list parses the lock key into a table with these fields:
  --
  --   token       the list's token, or nil if the key holds no list
  --   priority    when the priority of waiting writers expires
  --   own_expiry  when the client's entry expires, or nil if it has none
  --   others      the other readers' entries, as a string
  --   marked      whether any entry is marked
  local function read_list(r)
    local _, header_end, token, priority = (values[r.key] or ''):find('^shared\n(%d+) (%d+)')
    if not header_end then return {priority = now_ms + PRIORITY_TTL, others = ''} end
    local entries = unexpired(values[r.key]:sub(header_end + 1))
    local list = {token = token + 0, priority = priority + 0, others = entries, marked = entries:find('\n+', 1, true)}
    if not r.value then return list end

    local from = entries:find('\n+' .. r.value .. '\t', 1, true) or entries:find('\n' .. r.value .. '\t', 1, true)
    if from then
      local _, to, expiry = entries:find('\t(%d+)', from)
      list.others = entries:sub(1, from - 1) .. entries:sub(to + 1)
      list.own_expiry = expiry + 0
    end
    return list
  end

  -- write_list stores a list, which must not be empty. The key expires with its last reader.
  local function write_list(r, list)
    local entries = list.others
    if list.own_expiry then
      local offset = 0
      for entry, expiry in entries:gmatch('(\n[^\t]*\t(%d+))') do
        if expiry + 0 <= list.own_expiry then break end
        offset = offset + #entry
      end
      local mark = list.marked and '+' or ''
      entries = entries:sub(1, offset)
        .. '\n' .. mark .. r.value .. '\t' .. format_int(list.own_expiry)
        .. entries:sub(offset + 1)
    end
    -- Avoid an expiry of exactly now, at which Valkey would delete the key but Redis would not.
    local expiry = math.max(entries:match('\t(%d+)') + 0, now_ms + 1)
    local text = 'shared\n' .. format_int(list.token) .. ' ' .. format_int(list.priority) .. entries
    return set(r.key, text, 'PXAT', format_int(expiry))
  end

  -- allow_writes issues a harmless PEXPIRE so that a reader can extend, skip and release on a
  -- master that is out of memory. Such a master rejects SET as a script's first write.
  local function allow_writes(r)
    local MARGIN_MS = 1000
    local latest_expiry = values[r.key]:match('\t(%d+)')
    call('PEXPIRE', r.key, format_int(latest_expiry - now_ms + MARGIN_MS))
  end

  -- remove_entry removes the client from a list that contains other readers.
  local function remove_entry(r, list)
    list.own_expiry = nil
    allow_writes(r)
    return write_list(r, list)
  end

  -- as_revoked returns a view of r that acts on the revoked form of the client's entry. To other
  -- clients, a revoked entry is just another reader.
  local function as_revoked(r) return setmetatable({value = r.value .. REVOKED}, {__index = r}) end

  -- is_revoked reports whether the client's entry has been revoked.
  local function is_revoked(r, list)
    return not list.own_expiry and list.others:find(r.value .. REVOKED .. '\t', 1, true)
  end

  -- writer_before returns the first writer in line ahead of a ticket. If ticket is nil, every
  -- waiting writer counts as ahead.
  local function writer_before(r, ticket)
    for other in tickets(r):gmatch('%S+') do
      if ticket and not precedes(other, ticket) then return nil end
      if not parse_ticket(other).reads then return other end
    end
  end

  -- may_enter reports whether it is a new reader's turn. The reader must wait if a writer holds the
  -- key, or if it would overtake a writer that has priority or a reservation.
  local function may_enter(r, list)
    if list.token then return list.priority < now_ms or not writer_before(r, r.ticket) end
    if not values[r.key] or may_take(r.key, r.ticket) then return true end
    local reserved = reserved_for(r.key)
    return reserved and parse_ticket(reserved).reads and not writer_before(r, r.ticket)
  end

  -- takes_priority reports whether the client has a writer's ticket. A reader takes such a ticket
  -- when it needs a new token.
  local function takes_priority(r) return r.ticket and not parse_ticket(r.ticket).reads end

  if has.acquire or has.confirm or has.extend or has.repair or has.skip then
    -- admits reports whether a list is open and has the given token.
    local function admits(list, token, counted) return list.token == token and (list.marked or token == counted) end

    -- set_token changes a list's token and clears the marks, which applied to the old token.
    local function set_token(list, token)
      if list.token == token then return end
      list.token, list.marked = token, false
      list.others = list.others:gsub('\n%+', '\n')
    end

    -- raised_counter returns the counter to store for a list whose token was counted earlier. A
    -- higher counter may have expired since then, so the old token must not become the counter
    -- again: that would reopen the list.
    local function raised_counter(counted, token)
      if counted == token then return counted end
      return math.max(counted, token, now - TOLERANCE)
    end

    -- enter sets the counter and the list's token, and adds or extends the client's entry. It never
    -- changes the token of other readers. It replies with the highest token that this master may
    -- have granted: the list's token if the list is open, and the counter otherwise.
    local function enter(r, list, token, counted)
      if list.others ~= '' and list.token ~= token then
        if list.own_expiry then
          -- The client's entry is useless, and would stop the last reader from changing the token.
          local err = remove_entry(r, list)
          if err then return err end
        end
        return refusal(r.key)
      end
      set_token(list, token)
      local only_skipped_tokens = r.bound and counted < r.bound
      list.marked = admits(list, token, counted) or only_skipped_tokens
      list.own_expiry = math.max(list.own_expiry or 0, now_ms + r.lease)

      local _, err = set_counter(r, counted)
      if err then return err end
      err = write_list(r, list)
      if err then return err end
      return format_int(list.marked and token or counted)
    end

    -- first_token returns the token for a new list. It reuses the previous list's token if the
    -- counter has not moved since and the token is recent. An older one might be too low after a
    -- counter was lost. A reader with a writer's ticket always gets a new token.
    local function first_token(r, counted)
      local proposal = r.token
      if not takes_priority(r) then
        local unchanged = tonumber(values[last_token_key(r)]) == counted
        if unchanged and counted >= now - TOLERANCE then return counted end
        -- Round down to the second, as the client would if it knew the time.
        if proposal == OWN_TIME then proposal = now - now % SECOND_US end
      end
      return next_counter(counted, proposal, r.earliest)
    end

    -- acquire adds the client to an open list, or starts a new list.
    function readers.acquire(r)
      local list = read_list(r)
      -- This applies even if the client has an entry, which may belong to an earlier reader.
      if not may_enter(r, list) then return refusal(r.key) end
      -- On a rejoining master, overlapping attempts could keep a low token alive until the master's
      -- votes count again.
      local rejoining = r.min_uptime and uptime + 0 < r.min_uptime + 0
      if rejoining then return GONE end
      if r.joins and not list.own_expiry then return GONE end
      if is_revoked(r, list) then return GONE end
      local counted, counter_err = counter(r)
      if counter_err then return counter_err end

      if admits(list, list.token, counted) then
        return enter(r, list, list.token, raised_counter(counted, list.token))
      end
      if list.own_expiry or list.others ~= '' then return refusal(r.key) end
      local token = first_token(r, counted)
      return enter(r, list, token, token)
    end

    -- missing returns the reply line for a reader that has no entry. Other readers do not exclude
    -- it, so a key that they hold counts as gone.
    local function missing(r, list)
      if list.token then return GONE end
      return refusal(r.key)
    end

    -- confirm sets the list's token to the client's. It refuses a token below the counter, unless
    -- the list is already open with that token.
    function readers.confirm(r)
      local list = read_list(r)
      if not list.own_expiry then return missing(r, list) end
      local counted, counter_err = counter(r)
      if counter_err then return counter_err end

      if admits(list, r.token, counted) then return enter(r, list, r.token, raised_counter(counted, r.token)) end
      if counted > r.token then return AHEAD .. format_int(counted) end
      return enter(r, list, r.token, r.token)
    end

    -- renew adds or extends the entry of a reader whose token is final.
    local function renew(r, list)
      local counted, counter_err = counter(r)
      if counter_err then return counter_err end
      return enter(r, list, r.token, raised_counter(counted, r.token))
    end

    -- extend renews the client's entry if it is still in the list.
    function readers.extend(r)
      local list = read_list(r)
      if is_revoked(r, list) then return HELD_BY .. r.value .. REVOKED end
      if not list.own_expiry then return missing(r, list) end
      allow_writes(r)
      return renew(r, list)
    end

    -- repair restores the client's entry unless a writer holds the key. It takes over a list whose
    -- token cannot belong to a valid lock, because it is lower than the client's or was skipped.
    function readers.repair(r)
      local list = read_list(r)
      local has_writer = values[r.key] and not list.token and not reserved_for(r.key)
      if has_writer then return refusal(r.key) end
      if is_revoked(r, list) then return HELD_BY .. r.value .. REVOKED end
      if list.token and list.token < (r.bound or r.token) then set_token(list, r.token) end
      return renew(r, list)
    end

    -- skip promises that this master will not count any token strictly between the client's token
    -- and r.bound.
    function readers.skip(r)
      local MAX_SKIP = 2 * SECOND_US -- how far the bound may be ahead of this master's clock
      local list = read_list(r)
      if not list.own_expiry then return missing(r, list) end
      local counted, counter_err = counter(r)
      if counter_err then return counter_err end
      -- An unmarked entry would not keep the list open.
      local has_unmarked = list.others:find('\n[^+]')
      if not admits(list, r.token, counted) or has_unmarked or r.bound > now + MAX_SKIP then
        return refusal(r.key)
      end

      list.marked = true
      allow_writes(r)
      return enter(r, list, r.token, math.max(raised_counter(counted, r.token), r.bound))
    end
  end

  if has.release or has.revoke then
    -- release_last deletes the list when its last reader leaves, and remembers the list's token. A
    -- waiting writer with priority gets its reservation even if no message reaches it.
    local function release_last(r, list)
      local LAST_TOKEN_TTL = 1000 -- how long the token is remembered
      local POLLING_RESERVATION = 500 -- the time a writer that gets no messages needs to retry
      local writer = r.wake and list.priority >= now_ms and writer_before(r, nil)
      local line = delete(r.key, values[r.key])
      if not line then line = handover.pass_on(r) end
      set(last_token_key(r), format_int(list.token), 'PX', LAST_TOKEN_TTL)
      if writer and writer ~= r.ticket then
        local waiter = parse_ticket(writer)
        if waiter.reservation then reserve(r, writer, POLLING_RESERVATION + waiter.overdue_time) end
      end
      return line
    end

    -- release removes the client's entry. A revoked entry is removed too, but the reply is a
    -- refusal, so that the reader learns that it lost the lock.
    function readers.release(r)
      local list = read_list(r)
      if not list.token then return lock.release(r) end
      if is_revoked(r, list) then
        readers.release(as_revoked(r))
        return HELD_BY .. r.value .. REVOKED
      end
      if not list.own_expiry then return GONE end
      if list.others == '' then return release_last(r, list) end
      local err = remove_entry(r, list)
      return err or DONE
    end

    -- revoke replaces the value in a reader's entry, preserving its expiry and the list's token.
    function readers.revoke(r)
      local list = read_list(r)
      if list.own_expiry then
        allow_writes(r)
        local err = write_list(as_revoked(r), list)
        if err then return err end
      elseif not is_revoked(r, list) then
        return GONE
      end
      return HELD_BY .. r.value .. REVOKED
    end
  end

  if waiting then
    -- behind_blocked_reader reports whether a reader is in line between an earlier writer and the
    -- client.
    local function behind_blocked_reader(r)
      local writer = writer_before(r, r.ticket)
      if not writer then return false end
      local list = tickets(r)
      local from = list:find(writer, 1, true)
      local reader = list:match(' (' .. string.rep('%d', TIME_DIGITS) .. '0%S*)', from)
      return reader and precedes(reader, r.ticket)
    end

    -- drop_writers removes the writers ahead of the client from the wait list. Any that are still
    -- alive are notified and rejoin with their original tickets.
    local function drop_writers(r)
      local kept = {}
      for ticket in tickets(r):gmatch('%S+') do
        if not precedes(ticket, r.ticket) or parse_ticket(ticket).reads then
          kept[#kept + 1] = ticket .. ' '
        else
          handover.notify(ticket .. ' ', r.name .. NEXT_SUFFIX)
        end
      end
      store_tickets(r, table.concat(kept))
    end

    -- keep_priority renews the writers' priority if necessary, and returns the milliseconds until
    -- this writer must poll again. Only the leading writers, those ahead of every blocked reader,
    -- renew it: if they disappear, it must stop blocking the readers behind them.
    local function keep_priority(r, list)
      -- Thresholds on the priority's remaining time.
      local STALE = 1500 -- a leading writer's poll renews it
      local DUE = 1000 -- the leading writers poll
      local WATCHED = 750 -- the other writers poll
      local OVERDUE = 400 -- the leading writers are presumed gone

      local remaining = list.priority - now_ms
      if behind_blocked_reader(r) then
        if remaining > WATCHED then return remaining - WATCHED end
        if remaining > OVERDUE then return remaining - OVERDUE end
        drop_writers(r)
      elseif remaining > STALE then
        return remaining - DUE
      end
      list.priority = now_ms + PRIORITY_TTL
      write_list(r, list)
      return PRIORITY_TTL - DUE
    end

    -- wait puts the client in line and gives a writer priority over new readers. It tells a writer
    -- to poll before the priority expires, and a reader to poll when it expires.
    function readers.wait(r)
      local list = read_list(r)
      local overtakes_writer = not values[r.key] and writer_before(r, r.ticket)
      local admitted = r.reader and may_enter(r, list) and not overtakes_writer
      local max_delay
      if list.others ~= '' and takes_priority(r) then
        max_delay = keep_priority(r, list)
      elseif list.token and list.priority >= now_ms then
        max_delay = list.priority - now_ms + 1
      end
      local line = waiting.wait(r, max_delay)
      if admitted then return DONE end
      return line
    end

    -- leave removes the client's ticket. With r.wake, it also wakes the readers that it blocked.
    function readers.leave(r)
      local line = waiting.leave(r)
      if r.wake and read_list(r).token then handover.wake_readers(r) end
      return line
    end
  end
end
