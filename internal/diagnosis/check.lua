-- Tries every command that locking needs, and returns the refused ones with their errors as
-- {command, error, command, error, ...}. Each command has to be tried, because an ACL lets a script
-- start and stops it only at the first forbidden command. If the script cannot read the count of
-- evicted keys, which locking can do without, the list has the word 'evictions' in place of a command.
--
-- KEYS[1]  A scratch key that belongs to no lock. The script deletes it, and it expires if DEL is
--          refused. Without a key, only the commands that take no key are tried.
-- ARGV[1]  '1' to try INFO as well.
-- ARGV[2]  Optional: the scratch key, passed here instead of in KEYS if the user may not access it.
--          The server checks the command before the key, so its error still reveals a renamed or
--          denied command.
local SCRATCH_TTL_MS = 1000

local key, refusals = KEYS[1], {}
if ARGV[2] and type(redis.pcall('GET', ARGV[2])) == 'table' then key = ARGV[2] end

-- try runs a command and records a refusal. With ARGV[2], errors about the key itself are ignored.
local function try(command, ...)
  local result = redis.pcall(command, ...)
  local refusal = type(result) == 'table' and result.err
  if not refusal then return end
  local uses_denied_key = key ~= KEYS[1] and ... == key
  if not uses_denied_key or refusal:find('Unknown') or refusal:find(' run ') then
    table.insert(refusals, command)
    table.insert(refusals, refusal)
  end
end

try('TIME')
if ARGV[1] == '1' then try('INFO', 'server') end
local stats = redis.pcall('INFO', 'stats')
if stats.err then
  table.insert(refusals, 'evictions')
  table.insert(refusals, stats.err)
end
if key then
  -- SET must come first, as it does for a new lock: a master that is out of memory rejects SET only
  -- if the script has not written anything yet.
  try('SET', key, '', 'PX', SCRATCH_TTL_MS)
  try('GET', key)
  try('MGET', key)
  try('PTTL', key)
  try('PEXPIRE', key, SCRATCH_TTL_MS)
  try('DEL', key)
end
return refusals
