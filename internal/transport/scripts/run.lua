-- The last part of the script: dispatches each decoded request by lock kind and returns the reply.
--
-- luacheck: globals lines
-- luacheck: read globals resume_at footer requests HELD_BY is_shared
-- luacheck: read globals waiting lock slots readers

local plain_count = (resume_at - 1) / 2 -- requests that plain.lua has already answered
for i, r in ipairs(requests) do
  local op = r.op
  local line
  if r.slots then
    line = slots[op](r)
  elseif op == 'wait' or op == 'leave' then
    local future = waiting.future_ticket(r, r.key)
    if future then
      line = HELD_BY .. future
    else
      waiting.drop_overdue(r)
      if readers and (r.reader or is_shared(r.key)) then
        line = readers[op](r)
      else
        line = waiting[op](r)
      end
    end
  elseif r.reader then
    line = readers[op](r)
  else
    line = lock[op](r)
  end
  lines[plain_count + i] = line
end
if not lines[2] then return lines[1] .. footer end
return table.concat(lines, '\n') .. footer
