-- The counter that fencing tokens come from, and the two most frequent operations on it: granting a
-- lock and extending its lease. docs/design/proofs/tokens.md lists every operation, with the proof.
--
-- Requests may be delayed, duplicated or reordered, so every operation follows these rules:
--
--   - A counter never decreases.
--   - Only a release, or the revocation of a holder that has finished, deletes a holder's key or
--     shortens its TTL. A released value is never reused.
--   - The counter is written before the key, because the server may abort the script between the
--     two writes. A counter that is too high is harmless.
--
-- luacheck: read globals call now values format_int error_line refusal set initial_counter

local TOLERANCE = 2000000 -- how far a proposal may be from this master's clock, in microseconds
local OWN_TIME = 1 -- the proposal that leaves the token to this master's clock
local COUNTER_LIMIT = 2 ^ 53 -- Lua numbers lose precision from here on
local BAD_COUNTER = 'EERR the fence counter is not a whole number below 2^53'

local counter, next_counter, set_counter, acquire, extend_lease
if now then -- set whenever the batch contains a token
  -- counter returns the highest token that this master has counted for the lock, or nil and an
  -- error line if the counter key holds an invalid number.
  function counter(r)
    local text = values[r.counter]
    if not text then return initial_counter(r) end
    local digits = text:match('^0*([0-9]+)$') -- Lua would also accept ' 1', '0x10' and '1e3'
    local counted = digits and digits + 0
    if not counted or counted >= COUNTER_LIMIT then return nil, BAD_COUNTER end
    return counted
  end

  -- next_counter returns the counter after one more grant. A proposal that is too far from this
  -- master's clock is replaced by the clock, so that the result exceeds every expired counter.
  function next_counter(counted, proposal, earliest)
    local too_old = proposal < now - TOLERANCE
    local too_new = proposal > now + TOLERANCE or (earliest and now < earliest)
    if (too_old or too_new) and proposal > 0 then proposal = now end
    if proposal > counted then return proposal end
    return counted + 1
  end

  -- set_counter writes the counter without ever shortening its TTL. It returns the reply line for
  -- success and, if the write failed, an error line that takes precedence.
  --
  -- A counter that lives longer than a day is stored with a leading zero, so that a user who may
  -- not run PTTL does not shorten its TTL.
  function set_counter(r, counted)
    local NO_EXPIRY, MILLISECOND_US, DAY_MS = -1, 1000, 24 * 60 * 60 * 1000
    if counted >= COUNTER_LIMIT then return nil, BAD_COUNTER end
    local text = counted == r.token and r.token_digits or format_int(counted) -- formatting is slow

    local retention, old, remaining = r.retention + 0, values[r.counter], 0
    if old then
      remaining = call('PTTL', r.counter)
      -- If PTTL is unavailable, assume that a counter with a leading zero never expires.
      if type(remaining) ~= 'number' then remaining = old:find('^0') and NO_EXPIRY or 0 end
    end
    if remaining == NO_EXPIRY or retention == 0 then return text, set(r.counter, '0' .. text) end

    -- If the counter is ahead of the clock, its retention starts once the clock has caught up.
    local ttl, ahead = retention, counted - now - TOLERANCE
    if ahead > 0 then ttl = ttl + math.ceil(ahead / MILLISECOND_US) end
    if ttl < remaining then ttl = remaining end
    local stored = ttl > DAY_MS and '0' .. text or text
    local ttl_digits = ttl == retention and r.retention or format_int(ttl)
    return text, set(r.counter, stored, 'PX', ttl_digits)
  end

  -- acquire advances the counter and sets the key, provided that the lock is free or the key holds
  -- a reservation that the client may take.
  function acquire(r, takes_reservation)
    local holder = values[r.key]
    local taken = holder and holder ~= r.value and not takes_reservation
    if taken then return refusal(r.key) end
    local counted, counter_err = counter(r)
    if counter_err then return counter_err end
    if holder == r.value then return format_int(counted) end -- a duplicate request

    local last_spare = counted + (r.spare or 0)
    local line, err = set_counter(r, next_counter(last_spare, r.token, r.earliest))
    if err then return err end
    err = set(r.key, r.value, 'PX', r.lease)
    if err then return err end
    return line
  end

  -- extend_lease renews the key's TTL, then writes the counter, and returns like set_counter. The
  -- caller must have checked that the key holds the client's value.
  function extend_lease(r, counted)
    -- PEXPIRE must come first: a master that is out of memory rejects SET unless the script has
    -- already written something.
    local remaining = call('PTTL', r.key)
    local result
    if type(remaining) == 'number' then
      local ttl = remaining > r.lease + 0 and format_int(remaining) or r.lease
      result = call('PEXPIRE', r.key, ttl)
    elseif r.short then -- the user may not run PTTL; GT requires Redis 7
      result = call('PEXPIRE', r.key, r.lease, 'GT')
    else -- a full lease cannot shorten the TTL
      result = call('PEXPIRE', r.key, r.lease)
    end
    local err = result ~= 1 and error_line(result)
    if err then return nil, err end
    return set_counter(r, counted)
  end
end
