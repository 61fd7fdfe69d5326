-- Writes a guarded value.
--
-- KEYS[1]  a hash with the fields value, version (the number of writes) and mark (the token that
--          the guard recorded last)
-- ARGV[1]  the guard: no-guard, cas or mark
-- ARGV[2]  the writer's token in decimal, less than 2^53
-- ARGV[3]  the version that the writer read
-- ARGV[4]  the new value
--
-- The reply is {'done'}. If the guard refuses the write, it is {'stale', version} for cas and
-- {'stale', mark} for mark.
local key, guard, token, read_version, value = KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4]

local version, mark = unpack(redis.call('HMGET', key, 'version', 'mark'))
if not version then return redis.error_reply('ERR the value does not exist') end
if guard == 'cas' then
  if read_version ~= version then return {'stale', version} end
elseif guard == 'mark' then
  if token ~= mark then return {'stale', mark} end
end
redis.call('HSET', key, 'value', value)
redis.call('HINCRBY', key, 'version', 1)
return {'done'}
