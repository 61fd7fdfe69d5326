-- Tries every command required for locking and returns the refused ones with their errors:
-- {command, error, command, error, ...}. An ACL does not stop a script from starting; it fails the
-- script at the first command that the user may not run.
--
-- KEYS[1]  a test key that belongs to no lock. The script deletes it, or lets it expire if DEL is
--          refused. If no key is given, only keyless commands are tried.
-- ARGV[1]  1 to try INFO as well
-- ARGV[2]  optional: the test key, passed in place of KEYS[1] for a user who may not access it.
--          The server checks the command before the key, so the error still reveals a renamed or
--          denied command.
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
  -- SET must come first, as it does for a new lock: a master that is out of memory refuses SET
  -- only if the script has not written anything yet.
  use('SET', key, '', 'PX', 1000)
  use('GET', key)
  use('MGET', key)
  use('PTTL', key)
  use('PEXPIRE', key, 1000)
  use('DEL', key)
end
return refusals
