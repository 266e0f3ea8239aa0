-- completion: finishes claimed tasks, one or several per step. Mirrors src/machine/task/completion.rs.

-- Completes a claimed task. Returns the reply, or nil and a refusal, in which case nothing has changed.
function task.complete(actor, op)
    local key, record, refusal = task.owned_by(actor, op.key, op.token)
    -- The result is stored under the ID.
    if key and record.id ~= op.id then
        refusal = {not_found = {noun = 'task', id = op.id}}
    end
    if refusal then
        return nil, refusal
    end
    record.has_result = op.has_result or nil
    task.finish(key, record, 'completed')
    return {key = key, status = 'completed'}
end

-- Records a failed attempt. Returns the reply, or nil and a refusal, in which case nothing has changed.
function task.fail(actor, op)
    local key, record, refusal = task.owned_by(actor, op.key, op.token)
    if refusal then
        return nil, refusal
    end
    task.record_failure(key, record, op.reason, nil)
    record.error = op.reason
    if op.retry and record.attempt < record.max_attempts then
        local pause = task.pause(record.backoff or task.BACKOFF, record.attempt, op.chance)
        task.free(key, record)
        record.retry_at = now + pause
        return {key = key, status = task.enqueue(key, record)}
    end
    local status = op.retry and 'dead' or 'failed'
    task.finish(key, record, status)
    audit.record(op.audit)
    return {key = key, status = status}
end
