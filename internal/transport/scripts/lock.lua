-- The operations on an ordinary lock. They follow the rules at the top of grant.lua.
-- docs/design/proofs/tokens.md summarizes them in a table and gives the proof.
--
-- luacheck: globals values
-- luacheck: read globals call has DONE GONE AHEAD REVOKED format_int allowed error_line refusal
-- luacheck: read globals set delete counter set_counter acquire extend_lease
-- luacheck: read globals reserved_for may_take handover

local KEPT = ' (minimum hold)' -- appended to the value of a released lock that must stay blocked
local FAILED = ' (failed) (minimum hold)' -- appended instead if the holder's job has failed

local lock = {}

if has.acquire then
  -- acquire grants a lock that is free, or reserved for this client or a later waiter.
  function lock.acquire(r) return acquire(r, may_take(r.key, r.ticket)) end
end

if has.confirm or has.extend or has.repair then
  -- lost returns the reply line for a client whose value is no longer in the key. A reservation is
  -- not a lock, so a reserved key counts as gone.
  local function lost(r)
    if reserved_for(r.key) then return GONE end
    return refusal(r.key)
  end

  -- confirm sets the counter to the client's token. It refuses if the counter is already higher,
  -- because another grant may then have the same token.
  function lock.confirm(r)
    if values[r.key] ~= r.value then return lost(r) end
    local counted, counter_err = counter(r)
    if counter_err then return counter_err end
    if counted > r.token then return AHEAD .. format_int(counted) end

    local line, err = set_counter(r, r.token)
    return err or line
  end

  -- record_token saves the holder's token for Status if the counter has moved past it, as happens
  -- after another client's attempt on a master that lacked the key. The record lives as long as the
  -- lock key. No operation depends on it, so errors are ignored. See TokenKey in look.go.
  local function record_token(r, counted)
    local key = r.counter .. ':token'
    if counted <= r.token or not allowed('SET', key, '') then return end
    local old = call('GET', key)
    local unrelated_data = old and not (type(old) == 'string' and old:find('^%d+ '))
    if unrelated_data then return end
    local ttl = math.max(tonumber(call('PTTL', r.key)) or 0, r.lease + 0)
    call('SET', key, format_int(r.token) .. ' ' .. r.value, 'PX', format_int(ttl))
  end

  -- extend renews the client's lease and raises the counter to at least its token.
  function lock.extend(r)
    if values[r.key] ~= r.value then return lost(r) end
    local counted, counter_err = counter(r)
    if counter_err then return counter_err end

    local line, err = extend_lease(r, math.max(counted, r.token))
    if err then return err end
    record_token(r, counted)
    return line
  end

  -- repair restores the key of a granted lock, unless another client holds it, and raises the
  -- counter to at least the token.
  function lock.repair(r)
    local holder = values[r.key]
    local taken = holder and holder ~= r.value and not reserved_for(r.key)
    if taken then return refusal(r.key) end
    local counted, counter_err = counter(r)
    if counter_err then return counter_err end

    local line, err = set_counter(r, math.max(counted, r.token))
    if err then return err end
    if holder ~= r.value then
      err = set(r.key, r.value, 'PX', r.lease)
      if err then return err end
    end
    record_token(r, counted)
    return line
  end
end

if has.release then
  -- keep releases the lock but leaves it blocked for the rest of its minimum hold, though never
  -- beyond its lease. The new value no longer matches the holder's requests, so a delayed extension
  -- cannot renew the key and a delayed repair cannot reclaim it. Like delete, keep returns a reply
  -- line unless this call released the lock.
  local function keep(r)
    local kept = r.value .. (r.failed and FAILED or KEPT)
    if values[r.key] == kept then return DONE end -- a duplicate request
    if values[r.key] ~= r.value then return refusal(r.key) end
    local ttl, remaining = r.keep + 0, tonumber(call('PTTL', r.key))
    if remaining and remaining >= 0 then ttl = math.min(remaining, ttl) end
    if ttl == 0 then return delete(r.key, r.value) end

    -- PEXPIRE must come first in case the master is out of memory; see extend_lease.
    local err = error_line(call('PEXPIRE', r.key, format_int(ttl)))
    if err then return err end
    return set(r.key, kept, 'PX', format_int(ttl))
  end

  -- release releases the client's lock and removes any ticket or reservation left from its wait.
  function lock.release(r)
    if r.ticket then
      local canceled = handover.cancel_reservation(r)
      if canceled then
        handover.pass_on(r)
        return GONE
      end
    end

    local line -- set only if this request did not release the lock
    if r.keep then
      line = keep(r)
    else
      line = delete(r.key, r.value)
    end
    if not line then return handover.pass_on(r) end

    local revoked = r.value .. REVOKED
    if values[r.key] == revoked then
      local err = delete(r.key, revoked)
      if not err then
        handover.pass_on(r)
        return line -- still a refusal, so that the holder learns that it lost the lock
      end
    end
    if r.ticket then handover.withdraw(r) end
    return line
  end
end

if has.revoke then
  -- replace changes a key's value and preserves its expiry.
  local function replace(key, value)
    -- PEXPIRE must come first in case the master is out of memory; see extend_lease.
    local remaining = tonumber(call('PTTL', key)) or 0
    if remaining > 0 then call('PEXPIRE', key, format_int(remaining)) end
    local err = error_line(call('SET', key, value, 'XX', 'KEEPTTL'))
    if err then return err end
    values[key] = value
  end

  -- revoke prevents a holder from extending its lease. The key stays in place, because the holder
  -- may keep working until it expires. It is deleted only if the holder has already sent its
  -- release. See docs/design/proofs/exclusion.md for the proof.
  function lock.revoke(r)
    local holder, revoked = values[r.key], r.value .. REVOKED
    local kept = holder == r.value .. KEPT or holder == r.value .. FAILED
    if holder ~= r.value and holder ~= revoked and not kept then return GONE end

    if kept or r.finished then
      local err = delete(r.key, holder)
      if err then return err end
      return handover.pass_on(r)
    end
    if holder == r.value then
      local err = replace(r.key, revoked)
      if err then return err end
    end
    return refusal(r.key)
  end
end
