-- Identifies the server, for clients that may use a different connection for each call. For them,
-- script.go wraps the other files in a function named batch and appends this file, which prefixes
-- the reply with a line containing the server's run_id.
--
-- The last argument may end in a list of the servers whose INFO the client has read recently, such
-- as ' known 0a1b2c3d, 4e5f6a7b,'. A server that is not on that list adds a space and its INFO to the
-- line, with tabs in place of line breaks. See report.go.
--
-- On a replica the whole call fails, because go-redis would not close the connection otherwise.
--
-- luacheck: read globals batch

local reply = batch()
if type(reply) ~= 'string' then return reply end

local info = redis.pcall('INFO', 'server')
local run_id = type(info) == 'string' and string.match(info, '\nrun_id:(%S+)') or ''
local known = string.match(ARGV[#ARGV], '^%a*time %a* ?known(.*)')
local reports = known and not string.find(known, ' ' .. string.sub(run_id, -8) .. ',', 1, true)

local details = reports and redis.pcall('INFO') or redis.pcall('INFO', 'replication')
if type(details) == 'string' and string.find(details, '\nrole:slave') then
  return {err = 'READONLY this server is a replica'}
end
local read_only = string.match('\n' .. reply, '\nE[^\n]*(READONLY [^\n]*)')
if read_only then return {err = read_only} end

if reports and type(details) == 'string' then
  return run_id .. ' ' .. string.gsub(details, '\n', '\t') .. '\n' .. reply
end
return run_id .. '\n' .. reply
