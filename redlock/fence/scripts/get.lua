-- Records the token and returns the value. prelude.lua has already rejected a stale token.

-- Only the first read with a given token writes, so later ones need neither disk nor free memory.
if tonumber(token) > mark then redis.call('HSET', key, 'mark', token) end
return {'done', token, redis.call('HGET', key, 'value')}
