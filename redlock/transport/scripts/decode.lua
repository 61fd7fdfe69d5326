-- The requests from the first one that is not plain. The later files define only the functions that these can need.
--
-- luacheck: read globals keys args rest last_action common_lease common_retention values

-- has says which operations the requests have, and whether any is about slots or readers.
local requests, has = {}, {slots = false, readers = false}

local function is_shared(key) return values[key] and values[key]:find('^shared\n') end

for i = rest, last_action, 2 do
  local key, second_key, value = keys[i], keys[i + 1], args[i]
  local op, digits, fields = args[i + 1]:match('^(%l*) ?(%d*)(.*)')
  if op == '' then op = 'acquire' end
  local waits = op == 'wait' or op == 'leave'
  local r
  if digits ~= '' then
    r = {op = op, name = key, key = key, value = value, counter = second_key, token = digits + 0, token_digits = digits,
      lease = common_lease, retention = common_retention}
  elseif waits then
    r = {op = op, name = key, key = key, ticket = value ~= '' and value or nil, waiters = second_key}
  else
    r = {op = op, name = key, key = key, value = value, waiters = second_key}
  end
  for field, text in fields:gmatch('([%l_]+)=?([^ ]*)') do r[field] = text end
  if r.keys then r.keys, r.waiters = r.keys + 0, keys[r.keys + 0] end
  if r.bound then r.bound = r.bound + 0 end
  if r.earliest then r.earliest = r.earliest + 0 end
  if r.slots then r.slots, r.slot, has.slots = r.slots + 0, r.slot + 0, true end
  if r.reader or waits and is_shared(key) then has.readers = true end -- without a reader in the batch, no key becomes shared
  requests[#requests + 1], has[op] = r, true
end
