-- The record of a scheduled job's last run. It is not a lock, and no lock depends on it. See
-- RecordRequest in record.go.
--
-- luacheck: globals lock
-- luacheck: read globals values has DONE refusal set

if has.record then
  -- record stores a run, unless the key has a later run, or other data. Of one run's records, only a
  -- finished one replaces another, because the first may arrive late.
  function lock.record(r)
    local old = values[r.key]
    if old then
      local digits = old:match('^{"token":(%d+),')
      local replaces = digits and (digits + 0 < r.token or digits + 0 == r.token and r.finished)
      if not replaces then return refusal(r.key) end
    end
    return set(r.key, r.value, 'PX', r.lease) or DONE
  end
end
