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

-- Deletes a task, along with its dependencies, failure reasons and saved steps. Its idempotency key stays until it
-- expires, so that a repeated request doesn't recreate a task that's already done.
function deletion.delete_task(key, pass)
    local record = edit('task', key)
    if record.dependents_due then
        -- Some dependents haven't been updated with its outcome yet.
        return 'postponed'
    end

    for _, entry in ipairs(scan_under(limits.WORK_PER_STEP, 'needs', key)) do
        delete('dependency', entry[#entry])
        pass.has_freed = true
    end
    while record.failed_attempts and not is_full() do
        delete('failed_attempt', key .. '/' .. format_int(record.failed_attempts))
        record.failed_attempts = record.failed_attempts > 1 and record.failed_attempts - 1 or nil
    end

    if is_full() then
        put('task', key, record)
        return 'postponed'
    end

    if workflow.list_steps(1, record.id)[1] then
        pass.has_freed = true
        -- With 0 as its place in the list, a long task is the first that `delete_leftovers` looks at.
        workflow.forget_steps(key, record.id, 0, {})
    end
    workflow.delete_call_log(record.id)
    workflow.delete_messages(record.id)
    groups.delete_membership(key, record)
    task.set_listed(key, record.tags, record.seq, false)
    if record.key then
        task.release_key(key, record)
    end
    local texts_id = task.get_extras(record).texts_id
    if texts_id then
        reruns.delete_texts(texts_id)
    end
    cleanups.delete_options(record)
    if cleanups.cleanup_of(record) then
        pass.has_freed = true
    end

    if record.has_description then
        delete_blob('task', record.id, record.text or 'description')
    end
    if record.has_payload then
        delete_blob('task', record.id, 'arguments')
    end
    deletion.delete_blobs('task', record, {'payload', 'result'})
    delete('task', key)
    return 'deleted'
end

-- Deletes some of the steps of a long task that either release has deleted. Returns whether there may be more.
function deletion.delete_leftovers()
    for _, listed in ipairs(key_table.list_all(key_kinds.LongTask, limits.WORK_PER_STEP)) do
        local key, id = string.match(listed, '([^/]*)/([^/]*)$')
        local record = get('task', key)
        if not record or record.id ~= id then
            if is_full() then
                return true
            end

            local steps = workflow.list_steps(limits.PRUNE_READS, id)
            for _, step_key in ipairs(steps) do
                workflow.delete_step(id, step_key)
            end
            if #steps == 0 then
                delete('key', listed)
            end
            return true
        end
    end
    return false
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
    if record and deletion.may_run_again(workflow.origin_task(record)) then
        return 'kept', 0
    elseif record then
        deletion.delete_blobs('approval', record, {'payload', 'diff'})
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

    local dependents = scan_under(limits.DEPENDENCIES + 1, 'dep', key)
    if deletion.is_needed(dependents) or deletion.may_run_again(workflow.origin_task(record))
        or cleanups.is_needed_by_cleanup(key, record) or reruns.has_unfinished_predecessor(record) then
        return 'kept', #dependents
    end
    return deletion.delete_task(key, pass), #dependents
end
