-- Writes a master's marker for the deprecated strict mode in two steps: first the ID, then the
-- floor. A master that loses its data between the steps gets no marker. Once complete, a marker
-- never changes.
--
-- KEYS[1]  the marker
-- ARGV[1]  the step: begin, read or finish
-- ARGV[2]  for begin, random hexadecimal digits; for finish, the ID that begin returned
-- ARGV[3]  for finish, the floor
--
-- The reply is the ID and this master's highest token, which is 0 until the marker is complete.
local SHARED_COUNTERS = 1024 -- see transport.SharedCounterKey
local COUNTER_LIMIT = 2 ^ 53 -- Lua numbers lose precision from here on
local SECOND_US = 1000000

local text = redis.call('GET', KEYS[1]) or ''
local id, largest = text:match('^(%x+) (%d+)$')
if id then
  for i = 0, SHARED_COUNTERS - 1 do
    local stored = redis.call('GET', string.format('quorumlock:%03x:fence', i)) or ''
    local counter = tonumber(stored:match('^%d+$') or '0')
    if counter >= COUNTER_LIMIT then counter = 0 end
    largest = math.max(tonumber(largest), counter, 1)
  end
  return {id, string.format('%.0f', largest)}
end

local time = redis.call('TIME')
id = text:match('^%x+$')
if ARGV[1] == 'begin' and not id then
  id = ARGV[2] .. time[1] .. time[2] -- the time keeps a duplicate request from restoring a lost ID
  redis.call('SET', KEYS[1], id)
elseif ARGV[1] == 'finish' and id == ARGV[2] then
  largest = string.format('%.0f', math.max(tonumber(ARGV[3]), time[1] * SECOND_US + time[2]))
  redis.call('SET', KEYS[1], id .. ' ' .. largest)
end
return {id or '', largest or '0'}
