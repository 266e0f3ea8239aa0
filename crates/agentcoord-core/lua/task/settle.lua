-- task/settle: completes a task that no agent has started, because the work was done elsewhere.
-- op {key, note}
-- returns {key, status}

return step(function(op)
    principal()
    local key, record = resolve('task', op.key)
    if record.status ~= 'blocked' and record.status ~= 'scheduled' and record.status ~= 'pending' then
        task.wrong_state(key, record, 'blocked, scheduled or pending')
    end
    record.note = op.note or record.note
    task.finish(key, record, 'completed')
    return {key = key, status = 'completed'}
end)
