-- Read a guarded value.
--
-- KEYS[1]  the value: a hash of value, version (the number of writes) and mark (the last token that the guard has recorded)
-- ARGV[1]  guard: no-guard, cas or mark
-- ARGV[2]  the reader's token, decimal, below 2^53
--
-- The reply is {done, value, version}.
local value, version = unpack(redis.call('HMGET', KEYS[1], 'value', 'version'))
if not version then return redis.error_reply('ERR the value does not exist') end
if ARGV[1] == 'mark' then
  redis.call('HSET', KEYS[1], 'mark', ARGV[2])
end
return {'done', value, version}
