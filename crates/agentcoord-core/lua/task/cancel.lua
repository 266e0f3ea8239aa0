-- task/cancel: cancels a task, even a claimed one, or gives up on one that has failed.
-- request {key, reason, task_reason}
-- returns {key, status}

return run_transaction(function(request)
    local by = require_principal()
    local key, record = resolve('task', request.key)
    if record.status == 'completed' or record.status == 'cancelled' then
        task.wrong_state(key, record, 'blocked, scheduled, pending, claimed, in_progress, failed or dead')
    end

    task.cancel_task(key, record, task.describe_cancellation(by, request.reason), request.task_reason)
    return {key = key, status = 'cancelled'}
end)
