-- Identifies the server, for clients that may use a different connection for each call. For them,
-- script.go wraps the other files in a function named batch and appends this file, which prefixes
-- the reply with a line containing the server's run_id.
--
-- On a replica the whole call fails, because go-redis would not close the connection otherwise.
--
-- luacheck: read globals batch

local reply = batch()
if type(reply) ~= 'string' then return reply end

local role = redis.pcall('INFO', 'replication')
if type(role) == 'string' and string.find(role, '\nrole:slave') then
  return {err = 'READONLY this server is a replica'}
end
local read_only = string.match('\n' .. reply, '\nE[^\n]*(READONLY [^\n]*)')
if read_only then return {err = read_only} end

local info = redis.pcall('INFO', 'server')
local run_id = type(info) == 'string' and string.match(info, '\nrun_id:(%S+)')
return (run_id or '') .. '\n' .. reply
