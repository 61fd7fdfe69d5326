-- Reads a guarded value.
--
-- KEYS[1]  a hash with the fields value, version (the number of writes) and mark (the token that
--          the guard recorded last)
-- ARGV[1]  the guard: no-guard, cas or mark
-- ARGV[2]  the reader's token in decimal, less than 2^53
--
-- The reply is {'done', value, version}.
local key, guard, token = KEYS[1], ARGV[1], ARGV[2]

local value, version = unpack(redis.call('HMGET', key, 'value', 'version'))
if not version then return redis.error_reply('ERR the value does not exist') end
if guard == 'mark' then
  redis.call('HSET', key, 'mark', token)
end
return {'done', value, version}
