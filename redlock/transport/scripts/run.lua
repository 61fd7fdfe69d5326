-- The end of the script: it gives each decoded request to the file for its kind of lock.
--
-- luacheck: globals lines
-- luacheck: read globals rest footer requests marker is_shared waiting lock slots readers

for i, r in ipairs(requests) do
  local op, line = r.op
  if r.slots then
    line = slots[op](r)
  elseif op == 'wait' or op == 'leave' then
    local later = waiting.from_the_future(r, r.key)
    if not later then waiting.skip_absent(r) end
    line = later and 'H0 ' .. later or (readers and (r.reader or is_shared(r.key)) and readers or waiting)[op](r)
  elseif r.reader then
    line = readers[op](r)
  elseif r.strict then -- in the strict mode of version 0.1, only a master with a marker votes
    local id, floor = marker(r.counter:match('^(.*)quorumlock:%x+:fence$') or '')
    r.floor = id and floor + 0
    line = id and 'M' .. id .. ' ' .. lock[op](r) or 'U'
  else
    line = lock[op](r)
  end
  lines[(rest - 1) / 2 + i] = line
end
return (lines[2] and table.concat(lines, '\n') or lines[1]) .. footer
