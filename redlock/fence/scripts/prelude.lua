-- The token check, which is prepended to get.lua and set.lua.
--
-- KEYS[1]  the guarded hash, with the fields value and mark (the highest token seen, in decimal)
-- ARGV[1]  the caller's token in decimal, greater than 0 and less than 2^53
-- ARGV[2]  the new value (set.lua only)
--
-- The value and the mark share one key so that Redis always expires, evicts, deletes, restores and
-- replicates them together.
--
-- If the token is stale, the script changes nothing and replies {'stale', mark}. Otherwise it
-- replies {'done', token}, to which get.lua appends the value, or nil if there is none. Numbers are
-- sent as strings to preserve every digit.

local TOKEN_LIMIT = 2 ^ 53 -- Lua numbers lose precision from here on

local key, token = KEYS[1], ARGV[1]

local stored = redis.call('HGET', key, 'mark') or '0'
local mark = string.find(stored, '^%d+$') and tonumber(stored)
if not mark or mark >= TOKEN_LIMIT then
  return redis.error_reply('ERR the mark is not a whole number below 2^53')
end
if tonumber(token) < mark then return {'stale', string.format('%.0f', mark)} end
