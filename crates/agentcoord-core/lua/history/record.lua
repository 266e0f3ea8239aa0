-- history/record: logs an outcome and counts its repeats. The record's `key` holds the text, and `digest` the count.
-- request {subject, text, fold}
-- returns {count}

return run_transaction(function(request)
    local key = key_kinds.Outcome.prefix .. request.subject
    local latest = get('key', key)
    local repeats = 0
    if request.fold and latest and latest.expires > now and latest.key == request.text then
        repeats = tonumber(latest.digest) or 0
    end

    -- A transaction that writes nothing appends no event.
    if repeats >= limits.OUTCOME_REPEATS then
        return {count = repeats}
    end

    put_key_record(key, request.text, format_int(repeats + 1), limits.OUTCOME_TTL)
    return {count = repeats + 1}
end)
