-- task/prolong: adds time to a claim's lease, if it has one.
-- request {key, token, by}
-- returns {left}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    if not record.deadline then
        return {left = 0}
    end

    local left = math.min(math.max(record.deadline + request.by - now, 1), limits.DURATION)
    record.deadline = now + left
    put('task', key, record)
    return {left = left}
end)
