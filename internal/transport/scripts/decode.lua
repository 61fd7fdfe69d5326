-- Decodes the rest of the batch, starting at the first request that is not plain.
--
-- luacheck: read globals keys args resume_at last_action default_lease default_retention values

local requests = {}

-- has records which operations occur in requests, and whether any involves slots or readers. The
-- later files use it to define only the functions that may be needed.
local has = {slots = false, readers = false}

-- is_shared reports whether a key holds a reader list.
local function is_shared(key) return values[key] and values[key]:find('^shared\n') end

for i = resume_at, last_action, 2 do
  local key, second_key, value = keys[i], keys[i + 1], args[i]
  local op, digits, fields = args[i + 1]:match('^(%l*) ?(%d*)(.*)')
  if op == '' then op = 'acquire' end
  local waits = op == 'wait' or op == 'leave'
  local r
  if digits ~= '' then
    r = {
      op = op, name = key, key = key, value = value, counter = second_key,
      token = digits + 0, token_digits = digits, lease = default_lease, retention = default_retention,
    }
  elseif waits then
    r = {op = op, name = key, key = key, ticket = value ~= '' and value or nil, waiters = second_key}
  else
    r = {op = op, name = key, key = key, value = value, waiters = second_key}
  end

  -- A field without a value is stored as '', which is true in Lua.
  for field, text in fields:gmatch('([%l_]+)=?([^ ]*)') do r[field] = text end
  if r.keys then
    r.keys = r.keys + 0
    r.waiters = keys[r.keys]
  end
  if r.bound then r.bound = r.bound + 0 end
  if r.earliest then r.earliest = r.earliest + 0 end
  if r.slots then
    r.slots, r.slot = r.slots + 0, r.slot + 0
    has.slots = true
  end
  -- Checking the key this early is enough, because only a reader in the batch can make it shared.
  if r.reader or (waits and is_shared(key)) then has.readers = true end
  has[op] = true
  requests[#requests + 1] = r
end
