-- completion: finishes claimed tasks, one or several per transaction. Mirrors src/machine/task/completion.rs.

-- Completes a claimed task. Returns the reply, or nil and a refusal, in which case nothing has changed.
function task.complete_task(actor, request)
    local key, record, refusal = task.require_claim_by(actor, request.key, request.token)
    -- The result is stored under the ID.
    if key and record.id ~= request.id then
        refusal = {not_found = {noun = 'task', id = request.id}}
    end
    if refusal then
        return nil, refusal
    end

    record = take('task', key)
    rawset(record, 'has_result', request.has_result)
    if request.is_result_lost then
        record.is_result_lost = true
    end
    task.finish_task(key, record, 'completed')
    return {key, 'completed'}
end

-- Records a failed attempt. Returns the reply, or nil and a refusal, in which case nothing has changed.
function task.fail_task(actor, request)
    local key, record, refusal = task.require_claim_by(actor, request.key, request.token)
    if refusal then
        return nil, refusal
    end

    record = take('task', key)
    task.record_failure(key, record, request.reason, nil)
    record.error = request.reason
    if request.is_refusal and task.would_start_cleanup(record) then
        return {key, task.park(key, record)}
    end

    local log = key_table.get(key_kinds.CallLog, record.id)
    local attempts = log and math.max(1, record.attempt - log.refunded_attempts) or record.attempt
    if request.retry and attempts < record.max_attempts then
        local pause = task.pause(record.backoff or task.DEFAULT_BACKOFF, attempts, request.chance)
        task.end_claim(key, record)
        task.delay_task(record, math.max(pause, request.min_delay or 0))
        return {key, task.enqueue(key, record)}
    end

    local status = request.retry and 'dead' or 'failed'
    task.finish_task(key, record, status)
    audit.append_entry(request.audit)
    return {key, status}
end
