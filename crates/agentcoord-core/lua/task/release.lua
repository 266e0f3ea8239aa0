-- task/release: returns a task to its place in the queue. The attempt doesn't count.
-- request {key, token}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    task.end_claim(key, record)
    record.attempt = math.max(0, record.attempt - 1)
    return {key = key, status = task.make_ready(key, record)}
end)
