-- task/cancel: cancels a task, even a claimed one, or gives up on one that has failed.
-- op {key, reason}
-- returns {key, status}

return step(function(op)
    local by = principal()
    local key, record = resolve('task', op.key)
    if record.status == 'completed' or record.status == 'cancelled' then
        task.wrong_state(key, record, 'blocked, scheduled, pending, claimed, in_progress, failed or dead')
    end
    record.error = 'cancelled by ' .. by .. (op.reason and ': ' .. op.reason or '')
    local ticket, offered = record.ticket, record.offer ~= nil
    task.finish(key, record, 'cancelled')
    task.tell(ticket, offered)
    return {key = key, status = 'cancelled'}
end)
