-- Prepended to every script. It shadows `redis` with a wrapper that applies the same checks as
-- connection.go. The last element of ARGV is the run's lock name, hidden from the script.
-- scripts.go substitutes the placeholders that start with a dollar sign.
local redis = (function(real, lock)
  local known = {}
  for _, key in ipairs(KEYS) do known[key] = true end

  -- remember adds an undeclared key to a list that the filter reads, because the filter cannot
  -- see key names that a script computes.
  local function remember(key)
    local list = lock .. '$UNDECLARED'
    local names = real.pcall('GET', list) or '\0'
    if type(names) == 'string' and not names:find('\0' .. key .. '\0', 1, true) then
      real.pcall('SET', list, names .. key .. '\0')
    end
    known[key] = true
  end

  local function shapeOf(name)
    local shapes = '$SHAPES'
    local _, last = shapes:find(' ' .. name:lower() .. '=', 1, true)
    return last and shapes:match('%a+', last)
  end

  -- forbidden describes the command, channel or key that the script may not use, or returns nil.
  -- It also remembers each undeclared key that it allows.
  local function forbidden(name, ...)
    local shape, args = shapeOf(tostring(name)), {...}
    if not shape then return 'command ' .. tostring(name) end
    if shape == 'channel' then
      local channel = tostring(args[1])
      if channel:find(lock, 1, true) or channel:find('^$CHANNELS') then return nil end
      return 'channel ' .. channel
    end
    local last = ({none = 0, first = 1, two = 2, timeout = #args - 1})[shape] or #args
    for i = 1, math.min(last, #args), shape == 'pairs' and 2 or 1 do
      local key = tostring(args[i])
      if not known[key] then
        if not key:find(lock, 1, true) then return 'key ' .. key end
        remember(key)
      end
    end
  end

  return setmetatable({
    call = function(...)
      local what = forbidden(...)
      if what then error('$REFUSAL' .. what, 0) end
      return real.call(...)
    end,
    pcall = function(...)
      local what = forbidden(...)
      if what then return {err = '$REFUSAL' .. what} end
      return real.pcall(...)
    end,
  }, {__index = real})
end)(redis, table.remove(ARGV))
local server = redis; -- Valkey's alias for redis
