-- Helpers for reading and writing keys. A function that writes returns a reply line if it fails,
-- which callers name err, and nil or false if it succeeds.
--
-- luacheck: globals values
-- luacheck: read globals call

-- Common reply lines and prefixes; see batch.lua.
local DONE, GONE, AHEAD, HELD_BY = '0', 'G', 'A', 'H0 '

-- REVOKED is appended to a revoked holder's value. Of that holder's requests, only the release
-- still matches the key.
local REVOKED = ' (revoked)'

-- format_int formats an integer without the exponent that Lua would use for a large one.
local function format_int(number)
  local INT32_LIMIT = 2 ^ 31 -- %d is much faster than %.0f, but may be limited to 32 bits
  return string.format(number < INT32_LIMIT and '%d' or '%.0f', number)
end

-- allowed reports whether the ACL permits a command. Checking first keeps denials out of the
-- server's log. Redis 6.2 has no such check, so there every command is assumed to be permitted.
local function allowed(...)
  if not redis.acl_check_cmd then return true end
  local exists, permitted = pcall(redis.acl_check_cmd, ...) -- raises if the command was renamed
  return exists and permitted
end

-- error_line returns the reply line for a command's result if that result is an error. It keeps
-- only the first line, because Redis 6.2 terminates some errors with a line break.
local function error_line(result)
  if type(result) == 'table' and result.err then return 'E' .. result.err:match('^[^\r\n]*') end
end

-- refusal returns the reply line for a key that does not hold the client's value. The optional
-- poll_delay tells a waiter how many milliseconds it may sleep.
local function refusal(key, poll_delay)
  if values[key] then return 'H' .. (poll_delay or '0') .. ' ' .. values[key]:match('^[^\n]*') end
  local wrong_type = error_line(call('GET', key))
  if not wrong_type then return 'G' end
  -- A key of another type that expires may be another library's lock.
  local expires = (tonumber(call('PTTL', key)) or 0) > 0
  return expires and 'H0 data of another type' or wrong_type
end

-- set writes a key, but never overwrites data of another type. expiry is a TTL if unit is 'PX' and
-- a timestamp if it is 'PXAT', both in milliseconds. Without a unit, the key never expires.
local function set(key, value, unit, expiry)
  local old = values[key]
  local result
  if not unit then
    local condition = old and 'XX' or 'NX'
    result = call('SET', key, value, condition)
  elseif old == value and unit == 'PX' then
    -- PEXPIRE is faster than SET and does not repeat the value in the append-only file.
    return error_line(call('PEXPIRE', key, expiry))
  elseif old then
    result = call('SET', key, value, unit, expiry)
  else
    result = call('SET', key, value, unit, expiry, 'NX')
  end
  if not result then return refusal(key) end
  if result.err then return error_line(result) end
  values[key] = value
end

-- delete deletes a key only if it holds the given value.
local function delete(key, value)
  if values[key] ~= value then return refusal(key) end
  local result = call('DEL', key)
  if result ~= 1 and result ~= 0 then return error_line(result) end
  values[key] = false
end
