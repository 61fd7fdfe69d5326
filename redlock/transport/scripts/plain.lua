-- Most requests are plain: an acquire, also of a lock that is reserved for the client, an extension whose token is the counter, or a release
-- that has no client to wake. They need no decoding, and none of the later files. If the batch has no others, the script ends here.
--
-- luacheck: read globals keys args last_action common_lease common_retention footer now call values REVOKED ANNOUNCEMENT allowed delete acquire prolong

local lines = {''} -- of the reply
local rest -- the place of the first request that is not plain
do
  local r = now and {key = '', counter = '', value = '', token = 0, token_digits = '', lease = common_lease, retention = common_retention}
  for i = 1, last_action, 2 do
    local key, second_key, value, action = keys[i], keys[i + 1], args[i], args[i + 1]
    local holder, announces, line = values[key], action == 'release wake announce'
    if action == 'release' or (announces or action == 'release wake') and not values[second_key] then
      if holder == value or holder ~= value .. REVOKED then line = delete(key, value) or '0' end
      local channel = announces and line == '0' and second_key:match('.*:') .. 'free'
      if channel and allowed('PUBLISH', channel, '') then call('PUBLISH', channel, ANNOUNCEMENT) end
    elseif r then
      r.key, r.counter, r.value = key, second_key, value
      if action:byte() <= 57 then -- a digit
        r.token, r.token_digits = action + 0, action
        line = acquire(r)
      elseif holder == value then
        local counted = values[second_key]
        local digits = action:match('^extend (%d+)$')
        if digits and (counted == digits or counted == '0' .. digits) then
          r.token, r.token_digits = digits + 0, digits
          local done, failed = prolong(r, r.token)
          line = failed or done
        end
      elseif holder then
        local digits, ticket = action:match('^acquire (%d+) ticket=(.*)')
        if digits and holder == 'reserved for ' .. ticket then
          r.token, r.token_digits = digits + 0, digits
          line = acquire(r, true)
        end
      end
    end
    if not line then
      rest = i
      break
    end
    lines[(i + 1) / 2] = line
  end
end
if not rest then return (lines[2] and table.concat(lines, '\n') or lines[1]) .. footer end
