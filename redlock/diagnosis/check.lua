-- This script uses every command that locks need. It returns the refused commands with their errors: {command, error, command, error, ...}.
-- (An ACL does not prevent the start of a script. It stops the script at the first command that the user may not run.)
--
-- KEYS[1]  a key that belongs to no lock. The script deletes it. If the server refuses DEL, the key expires. If no key is given, the script
--          uses only commands without keys.
-- ARGV[1]  1: use INFO too
-- ARGV[2]  optional, instead of KEYS[1]: that key, for a user who may not use it. A server checks the command before the key, so its error
--          still shows a command that is renamed or denied.
local key, refusals = KEYS[1], {}
if ARGV[2] and type(redis.pcall('GET', ARGV[2])) == 'table' then key = ARGV[2] end

local function use(command, ...)
  local answer = redis.pcall(command, ...)
  local refusal = type(answer) == 'table' and answer.err
  if refusal and (key == KEYS[1] or refusal:find('Unknown') or refusal:find(' run ')) then
    table.insert(refusals, command)
    table.insert(refusals, refusal)
  end
end

use('TIME')
if ARGV[1] == '1' then use('INFO', 'server') end
if key then
  -- SET must come first, as for a new lock. A master whose memory is full refuses SET only if the script has not written before.
  use('SET', key, '', 'PX', 1000)
  use('GET', key)
  use('MGET', key)
  use('PTTL', key)
  use('PEXPIRE', key, 1000)
  use('DEL', key)
end
return refusals
