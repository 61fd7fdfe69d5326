-- The counters that a master stores if strict mode was used on it: a floor for all locks, and 1,024
-- counters that the locks shared. They never expire and can be ahead of the clock, so a lock's own
-- counter must start above them. The script only reads them. See floor.go.
--
-- luacheck: globals values
-- luacheck: read globals call now allowed

local initial_counter
if now then -- set whenever the batch contains a token
  -- initial_counter returns the counter of a lock that has no counter key: 0, or the value that the
  -- lock reached in strict mode.
  function initial_counter(r)
    -- Strict mode's keys have the prefix that a go-redis hook adds, if any. It ends where the counter
    -- key wraps the name in braces. If the name has its own hash tag, the prefix cannot be told.
    local wrapped = #r.counter > #r.key + #':fence'
    local prefix = wrapped and r.counter:match('^[^{]*') or ''

    local key = prefix .. 'quorumlock:marker'
    if values[key] == nil then
      local result = allowed('GET', key) and call('GET', key)
      values[key] = type(result) == 'string' and result
    end
    local floor = values[key] and values[key]:match('^%x+ (%d+)$')
    if not floor then return 0 end

    local CRC32_POLYNOMIAL, BITS_PER_BYTE, SHARED_COUNTERS = 0xEDB88320, 8, 1024
    local crc = -1
    for i = #prefix + 1, #r.key do
      crc = bit.bxor(crc, r.key:byte(i))
      for _ = 1, BITS_PER_BYTE do crc = bit.bxor(bit.rshift(crc, 1), bit.band(crc, 1) * CRC32_POLYNOMIAL) end
    end
    local index = bit.band(bit.bnot(crc), SHARED_COUNTERS - 1)
    local shared = call('GET', prefix .. string.format('quorumlock:%03x:fence', index))
    return math.max(floor + 0, tonumber(shared) or 0)
  end
end
