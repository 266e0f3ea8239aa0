-- task/redrive: requeues a failed, cancelled or dead task with a fresh set of attempts.
-- request {key}
-- returns {key, status}

return run_transaction(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    if record.status == 'blocked' and task.drop_deleted_dependencies(key, record) then
        return {key = key, status = task.enqueue(key, record)}
    end

    if not task.is_retriable(record) then
        task.wrong_state(key, record, 'failed, cancelled or dead')
    end
    return {key = key, status = task.requeue(key, record)}
end)
