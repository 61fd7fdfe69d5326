-- This script writes a marker in two steps: first its id, later its floor. A master that loses its data in between gets no marker.
-- A complete marker never changes.
--
-- KEYS[1]  the marker
-- ARGV[1]  begin, read or finish
-- ARGV[2]  begin: random hexadecimal digits; finish: the id that begin has returned
-- ARGV[3]  finish: the floor
--
-- The reply has the id and the largest token of this master. That is 0 unless the marker is complete.
local text = redis.call('GET', KEYS[1]) or ''
local id, largest = text:match('^(%x+) (%d+)$')
if id then
  for i = 0, 1023 do -- see transport.SharedCounterKey
    local counter = tonumber((redis.call('GET', string.format('quorumlock:%03x:fence', i)) or ''):match('^%d+$') or '0')
    largest = math.max(tonumber(largest), counter < 2 ^ 53 and counter or 0, 1)
  end
  return {id, string.format('%.0f', largest)}
end

local time = redis.call('TIME')
id = text:match('^%x+$')
if ARGV[1] == 'begin' and not id then
  id = ARGV[2] .. time[1] .. time[2] -- without the time, a repeated request could restore a lost id
  redis.call('SET', KEYS[1], id)
elseif ARGV[1] == 'finish' and id == ARGV[2] then
  largest = string.format('%.0f', math.max(tonumber(ARGV[3]), time[1] * 1000000 + time[2]))
  redis.call('SET', KEYS[1], id .. ' ' .. largest)
end
return {id or '', largest or '0'}
