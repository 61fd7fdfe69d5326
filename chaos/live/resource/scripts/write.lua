-- Write a guarded value.
--
-- KEYS[1]  the value: a hash of value, version (the number of writes) and mark (the last token that the guard has recorded)
-- ARGV[1]  guard: no-guard, cas or mark
-- ARGV[2]  the writer's token, decimal, below 2^53
-- ARGV[3]  the version that the writer has read
-- ARGV[4]  the value
--
-- The reply is {done}, or {stale, mark or version} if the guard refuses the write.
local version, mark = unpack(redis.call('HMGET', KEYS[1], 'version', 'mark'))
if not version then return redis.error_reply('ERR the value does not exist') end
local guard = ARGV[1]
if guard == 'cas' then
  if ARGV[3] ~= version then return {'stale', version} end
elseif guard == 'mark' then
  if ARGV[2] ~= mark then return {'stale', mark} end
end
redis.call('HSET', KEYS[1], 'value', ARGV[4])
redis.call('HINCRBY', KEYS[1], 'version', 1)
return {'done'}
