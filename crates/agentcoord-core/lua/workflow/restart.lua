-- workflow/restart: cancels what a task has started, forgets its saved steps and retries it.
-- request {key}
-- returns {key, status}

return run_step(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    if not task.is_retriable(record) and not workflow.load_parking(key, record) then
        task.wrong_state(key, record, 'waiting, failed, cancelled or dead')
    end

    workflow.delete_if_stored(workflow.wait_key(key))
    workflow.cancel_outstanding(key, record.id, 'restarted')
    -- These go all at once, however many there are, or an ordinary retry could continue from half of them.
    for _, step_key in ipairs(workflow.list_steps(limits.SAVED_STEPS + 1, record.id)) do
        workflow.delete_step(record.id, step_key)
    end

    record.retry_at = nil
    return {key = key, status = task.requeue(key, record)}
end)
