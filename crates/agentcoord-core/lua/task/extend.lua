-- task/extend: changes a claim's deadline.
-- request {key, token, lease}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    record.deadline = now + request.lease
    put('task', key, record)
    return {key = key, status = record.status}
end)
