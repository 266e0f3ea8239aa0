-- task/start: reports that work has begun.
-- request {key, token}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    record.status = 'in_progress'
    put('task', key, record)
    return {key = key, status = record.status}
end)
