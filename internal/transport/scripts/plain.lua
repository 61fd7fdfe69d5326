-- The fast path. Most requests are plain, meaning one of the following:
--
--   - a release with no ticket and no waiter to wake, unless the holder was revoked
--   - an acquire without a ticket, or with the ticket that the lock is reserved for
--   - an extension, if the client holds the key and its token equals the counter
--
-- A request with other fields, such as keep, short or slots, is never plain.
--
-- Plain requests need neither decoding nor any of the later files, so the script returns here if
-- the batch contains nothing else.
--
-- luacheck: read globals keys args last_action default_lease default_retention footer now values
-- luacheck: read globals DONE REVOKED delete acquire extend_lease

local lines = {''} -- the reply, one line per request
local resume_at -- index in args of the first request that is not plain
do
  local ASCII_NINE = 57 -- digits sort before letters

  -- One table is reused for all requests that carry a token.
  local r = now and {
    key = '', counter = '', value = '', token = 0, token_digits = '',
    lease = default_lease, retention = default_retention,
  }
  for i = 1, last_action, 2 do
    local key, second_key, value, action = keys[i], keys[i + 1], args[i], args[i + 1]
    local holder = values[key]
    local wakes = action == 'release wake'
    local line -- stays nil unless the request is plain

    if action == 'release' or (wakes and not values[second_key]) then
      local revoked = holder ~= value and holder == value .. REVOKED
      if not revoked then line = delete(key, value) or DONE end
    elseif r then
      r.key, r.counter, r.value = key, second_key, value
      if action:byte() <= ASCII_NINE then -- a bare token
        r.token, r.token_digits = action + 0, action
        line = acquire(r)
      elseif holder == value then
        local counted = values[second_key]
        local digits = action:match('^extend (%d+)$')
        -- A long-lived counter is stored with a leading zero; see set_counter.
        if digits and (counted == digits or counted == '0' .. digits) then
          r.token, r.token_digits = digits + 0, digits
          local done, err = extend_lease(r, r.token)
          line = err or done
        end
      elseif holder then
        local digits, ticket = action:match('^acquire (%d+) ticket=(.*)')
        if digits and holder == 'reserved for ' .. ticket then
          r.token, r.token_digits = digits + 0, digits
          line = acquire(r, true)
        end
      end
    end

    if not line then
      resume_at = i
      break
    end
    lines[(i + 1) / 2] = line
  end
end
if not resume_at then
  if not lines[2] then return lines[1] .. footer end
  return table.concat(lines, '\n') .. footer
end
