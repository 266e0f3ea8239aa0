-- task/snooze: returns a task to its place in the queue after a delay. The attempt doesn't count.
-- request {key, token, delay, reason, task_reason}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    task.end_claim(key, record)

    record.attempt = math.max(0, record.attempt - 1)
    task.delay_task(record, request.delay)
    task.set_note(record, request.reason, request.task_reason)

    return {key = key, status = task.enqueue(key, record)}
end)
