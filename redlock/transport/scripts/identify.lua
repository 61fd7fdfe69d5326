-- For clients that choose the connection of each call, the other files are the body of a function batch, and this file follows. Its reply has
-- a line with the run_id before the reply of the batch. On a replica the whole call fails, because only then does go-redis close the connection.
--
-- luacheck: read globals batch

local reply = batch()
if type(reply) ~= 'string' then return reply end
local role = redis.pcall('INFO', 'replication')
local refusal = type(role) == 'string' and string.find(role, '\nrole:slave') and 'READONLY this server is a replica'
  or string.match('\n' .. reply, '\nE[^\n]*(READONLY [^\n]*)')
if refusal then return {err = refusal} end
local info = redis.pcall('INFO', 'server')
return (type(info) == 'string' and string.match(info, '\nrun_id:(%S+)') or '') .. '\n' .. reply
