-- task/release: returns a task to its place in the queue. The attempt doesn't count.
-- op {key, token}
-- returns {key, status}

return step(function(op)
    local key, record = task.owned(op.key, op.token)
    task.free(key, record)
    record.attempt = math.max(0, record.attempt - 1)
    task.ready(key, record)
    return {key = key, status = 'pending'}
end)
