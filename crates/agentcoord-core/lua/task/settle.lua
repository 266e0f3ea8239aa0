-- task/settle: completes a task that no agent has started, because the work was done elsewhere.
-- request {key, note}
-- returns {key, status}

return run_transaction(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    if record.status ~= 'blocked' and record.status ~= 'scheduled' and record.status ~= 'pending' then
        task.wrong_state(key, record, 'blocked, scheduled or pending')
    end

    task.leave_line(record)
    if request.note then
        task.set_note(record, request.note)
    end
    task.finish_task(key, record, 'completed')
    workflow.cue(workflow.abandon, key)
    return {key = key, status = 'completed'}
end)
