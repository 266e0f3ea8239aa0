-- history/record: logs an outcome and counts its repeats. The record's `key` holds the text, and `digest` the count.
-- op {subject, text, fold}
-- returns {count}

-- These are defined in src/limits.rs; a test compares them.
local OUTCOME_TTL = 3600000
local OUTCOME_REPEATS = 20

return step(function(op)
    local key = 'outcome/' .. op.subject
    local latest = get('key', key)
    local repeats = 0
    if op.fold and latest and latest.expires > now and latest.key == op.text then
        repeats = tonumber(latest.digest) or 0
    end

    -- A step that writes nothing appends no event.
    if repeats >= OUTCOME_REPEATS then
        return {count = repeats}
    end

    remember_key(key, op.text, text(repeats + 1), OUTCOME_TTL)
    return {count = repeats + 1}
end)
