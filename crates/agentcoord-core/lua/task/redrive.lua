-- task/redrive: requeues a failed, cancelled, dead or parked task with a fresh set of attempts.
-- request {key, resume}
-- returns {key, status}

return run_transaction(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    if record.status == 'blocked' and task.drop_deleted_dependencies(key, record) then
        return {key = key, status = task.enqueue(key, record)}
    end

    if not task.is_retriable(record) and not task.is_parked(record) then
        task.wrong_state(key, record, 'failed, cancelled or dead')
    end
    task.require_latest(key, record)
    if not request.resume then
        task.require_intact(key, record)
    end
    return {key = key, status = task.requeue(key, record, request.resume)}
end)
