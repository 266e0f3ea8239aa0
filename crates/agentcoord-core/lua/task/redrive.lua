-- task/redrive: requeues a failed, cancelled or dead task with a fresh set of attempts.
-- request {key}
-- returns {key, status}

return run_step(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    if record.status == 'blocked' and task.drop_deleted_dependencies(key, record) then
        return {key = key, status = task.enqueue(key, record)}
    end

    if not FINAL_STATUSES[record.status] or record.status == 'completed' then
        task.wrong_state(key, record, 'failed, cancelled or dead')
    end

    task.end_claim(key, record)
    record.attempt = 0
    record.crashes = 0
    record.completed_at = nil
    record.error = nil
    record.note = nil
    record.percent = nil

    local status = task.enqueue(key, record)
    task.update_dependents(key)
    return {key = key, status = status}
end)
