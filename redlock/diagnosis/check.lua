-- This script uses every command that locks need. It returns the refused commands with their errors: {command, error, command, error, ...}.
-- (An ACL does not prevent the start of a script. It stops the script at the first command that the user may not run.)
--
-- KEYS[1]  a key that belongs to no lock. The script deletes it. If the server refuses DEL, the key expires. If no key is given, the script
--          uses only commands without keys.
-- ARGV[1]  1: use INFO too
local refusals = {}
local function use(command, ...)
  local answer = redis.pcall(command, ...)
  if type(answer) == 'table' and answer.err then
    table.insert(refusals, command)
    table.insert(refusals, answer.err)
  end
end

use('TIME')
if ARGV[1] == '1' then use('INFO', 'server') end
if KEYS[1] then
  -- SET must come first, as for a new lock. A master whose memory is full refuses SET only if the script has not written before.
  use('SET', KEYS[1], '', 'PX', 1000)
  use('GET', KEYS[1])
  use('MGET', KEYS[1])
  use('PTTL', KEYS[1])
  use('PEXPIRE', KEYS[1], 1000)
  use('DEL', KEYS[1])
end
return refusals
