-- task/snooze: returns a task to its place in the queue after a delay. The attempt doesn't count.
-- op {key, token, delay, reason}
-- returns {key, status}

return step(function(op)
    local key, record = task.owned(op.key, op.token)
    task.free(key, record)

    record.attempt = math.max(0, record.attempt - 1)
    record.retry_at = now + op.delay
    record.note = op.reason
    record.percent = nil

    return {key = key, status = task.enqueue(key, record)}
end)
