-- task/wake: returns a task that's snoozed or waiting for a retry to the queue at once.
-- request {key}
-- returns {key, status}

return run_transaction(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    if record.status ~= 'scheduled' then
        task.wrong_state(key, record, 'scheduled')
    end

    record.retry_at = nil
    task.set_note(record, nil)
    task.end_wait(record)
    return {key = key, status = task.enqueue(key, record)}
end)
