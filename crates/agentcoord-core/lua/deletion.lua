-- deletion: deletes finished tasks and approvals. Mirrors src/machine/history/.

local deletion = {}

function deletion.delete_blobs(noun, record, fields)
    for _, field in ipairs(fields) do
        if record['has_' .. field] then
            delete_blob(noun, record.id, field)
        end
    end
end

-- Deletes an approval's idempotency key if it still refers to that approval. The verdict can no longer be consumed, so
-- a repeated request asks for a new one.
function deletion.delete_idempotency_key(record, key)
    local idempotency_key = record.key and key_kinds.ApprovalKey.prefix .. record.key
    local existing = idempotency_key and get('key', idempotency_key)
    if existing and existing.key == key then
        delete('key', idempotency_key)
    end
end

-- Deletes a task's call log, and as many of its steps as it can. Returns whether that was all of them.
function deletion.delete_history(key, id, pass)
    pass.has_freed = true
    workflow.delete_call_log(id)
    if workflow.forget_steps(key, id, {}) then
        return true
    end

    -- The tail sorts last, so it hides whatever is left.
    for _, step_key in ipairs(workflow.list_steps(limits.PRUNE_READS, id)) do
        workflow.delete_step(id, step_key)
    end
    update_task(key, 'is_being_deleted', true)
    return false
end

-- Deletes a task, along with its dependencies, failure reasons and saved steps. Its idempotency key stays until it
-- expires, so that a repeated request doesn't recreate a task that's already done.
function deletion.delete_task(key, record, pass)
    if record.dependents_due then
        -- Some dependents haven't been updated with its outcome yet.
        return 'postponed'
    end

    if record.has_dependencies then
        for _, edge in ipairs(list_keys(limits.WORK_PER_STEP, 'needs', key)) do
            delete('dependency', edge)
            pass.has_freed = true
        end
    end
    local failed_attempts = record.failed_attempts
    while failed_attempts and not is_full() do
        delete('failed_attempt', key .. '/' .. format_int(failed_attempts))
        failed_attempts = failed_attempts > 1 and failed_attempts - 1 or nil
    end

    if is_full() or (record.has_history and not deletion.delete_history(key, record.id, pass)) then
        update_task(key, 'failed_attempts', failed_attempts)
        return 'postponed'
    end

    if record.messages_sent then
        workflow.delete_messages(record)
    end
    if record.key then
        task.release_key(key, record)
    end
    if record.ending then
        pass.has_freed = true
    end

    task.delete_texts(record)
    if record.state_id then
        delete_blob('task', record.id, record.state_id)
    end
    if record.has_result then
        delete_blob('task', record.id, 'result')
    end
    delete('task', key)
    return 'deleted'
end

-- Returns whether a task may still run. That includes a failed or cancelled one, which can be retried.
function deletion.may_run_again(key)
    local record = key and get('task', key)
    return record and record.status ~= 'completed'
end

-- Returns whether any of a task's dependents may still run, or whether there are too many to check.
function deletion.is_needed(dependents)
    if #dependents > limits.DEPENDENCIES then
        return true
    end

    for _, entry in ipairs(dependents) do
        if deletion.may_run_again(string.match(entry[4], '/(.*)$')) then
            return true
        end
    end
    return false
end

-- Each of these deletes a record unless it's still needed. It returns 'deleted', 'kept' or 'postponed', and how many
-- other records it has read. `pass.has_freed` is set if other records may have been kept for a deleted task.

function deletion.visit_approval(key)
    local record = get('approval', key)
    if record and deletion.may_run_again(record.parent) then
        return 'kept', 0
    elseif record then
        deletion.delete_blobs('approval', record, {'payload', 'diff', 'schema', 'reply'})
        deletion.delete_idempotency_key(record, key)
        delete('approval', key)
    end
    return 'deleted', 0
end

function deletion.visit_task(key, pass)
    local record = get('task', key)
    if not record then
        return 'deleted', 0
    end

    local dependents = record.has_dependents and scan_under(limits.DEPENDENCIES + 1, 'dep', key)
    local reads = dependents and #dependents or 0
    -- Its key may only lead to a running task through it.
    if (dependents and deletion.is_needed(dependents)) or (record.parent and deletion.may_run_again(record.parent))
        or (record.last_cleanup and cleanups.is_needed_by_cleanup(key, record))
        or (record.predecessor and not groups.has_finished(record.predecessor)) then
        return 'kept', reads
    end
    return deletion.delete_task(key, record, pass), reads
end
