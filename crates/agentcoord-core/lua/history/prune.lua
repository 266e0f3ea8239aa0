-- history/prune: deletes finished records that exceed the age or count limit, oldest first, as many as fit in one step.
-- request {older_than, keep}
-- returns {tasks, threads, approvals, sessions, agents, more}

local function delete_blobs(noun, record, fields)
    for _, field in ipairs(fields) do
        if record['has_' .. field] then
            delete_blob(noun, record.id, field)
        end
    end
end

-- Deletes an approval's idempotency key if it still refers to that approval. The verdict can no longer be consumed, so
-- a repeated request asks for a new one.
local function delete_idempotency_key(record, key)
    local idempotency_key = record.key and key_kinds.ApprovalKey.prefix .. record.key
    local existing = idempotency_key and get('key', idempotency_key)
    if existing and existing.key == key then
        delete('key', idempotency_key)
    end
end

-- Whether this step has deleted a task that other records may have been kept for.
local has_freed = false

-- Deletes a task, along with its dependencies, failure reasons and saved steps. Its idempotency key stays until it
-- expires, so that a repeated request doesn't recreate a task that's already done.
local function delete_task(key)
    local record = edit('task', key)
    if record.dependents_due then
        -- Some dependents haven't been updated with its outcome yet.
        return 'postponed'
    end

    for _, entry in ipairs(scan_under(limits.WORK_PER_STEP, 'needs', key)) do
        delete('dependency', entry[#entry])
        has_freed = true
    end
    while record.failed_attempts and not is_full() do
        delete('failed_attempt', key .. '/' .. format_int(record.failed_attempts))
        record.failed_attempts = record.failed_attempts > 1 and record.failed_attempts - 1 or nil
    end

    if is_full() then
        put('task', key, record)
        return 'postponed'
    end

    -- These go at the same time as the task, or a retry could continue from half of them.
    for _, step_key in ipairs(workflow.list_steps(limits.SAVED_STEPS + 1, record.id)) do
        workflow.delete_step(record.id, step_key)
        has_freed = true
    end
    workflow.delete_call_log(record.id)
    workflow.delete_messages(record.id)

    if record.has_description then
        delete_blob('task', record.id, record.text or 'description')
    end
    delete_blobs('task', record, {'payload', 'result'})
    delete('task', key)
    return 'deleted'
end

local function has_mail(name)
    return scan_under(1, 'inbox', 'agent:' .. name)[1] ~= nil
end

-- Deletes what was only kept because an inbox had messages: an agent without a session, and its read mark.
local function delete_recipient(address, pruned)
    local name = string.match(address, '^agent:(.*)$')
    if not name or has_mail(name) then
        return
    end

    local entry = scan_under(1, 'name', name)[1]
    local key = entry and entry[#entry]
    local record = key and get('agent', key)
    if record then
        if scan_under(1, 'live', key)[1] or get('session', record.session) then
            return
        end
        delete('agent', key)
        pruned.agents = pruned.agents + 1
    end
    delete('inbox', address)
end

-- Deletes a thread's messages, newest first, then the thread. The thread keeps count of the remaining messages.
local function delete_thread(key, pruned)
    local thread = edit('thread', key)
    if not thread then
        return true
    end

    while thread.count > 0 and not is_full() do
        local message_key = key .. '/' .. format_int(thread.count)
        local record = get('message', message_key)
        if record then
            delete_blob('message', record.id, 'text')
            delete('message', message_key)
        end
        thread.count = thread.count - 1
    end
    if thread.count > 0 then
        put('thread', key, thread)
        return false
    end

    delete('thread', key)
    for _, address in ipairs(thread.audience or {}) do
        delete_recipient(address, pruned)
    end
    return true
end

-- Returns whether an agent has messages that may still be read, by a resumed conversation or a process's successor.
local function is_kept_for_mail(record)
    -- A successor that starts later can only find a numbered name through its agent.
    local is_numbered = record.name ~= record.base
    return has_mail(record.name)
        and (record.key ~= '' or is_numbered or #succession.list_candidates('agent:' .. record.name) > 0)
end

-- Deletes a session, and also its agent if this was the agent's last session.
local function delete_session(key, pruned)
    local session = get('session', key)
    if not session then
        return true
    end
    delete('session', key)

    local record = get('agent', session.agent)
    local is_last = record and record.session == key and not scan_under(1, 'live', session.agent)[1]
    if is_last and not is_kept_for_mail(record) then
        delete('agent', session.agent)
        delete_recipient('agent:' .. session.name, pruned)
        pruned.agents = pruned.agents + 1
    end
    return true
end

-- Returns whether a task may still run. That includes a failed or cancelled one, which can be retried.
local function may_run_again(key)
    local record = key and get('task', key)
    return record and record.status ~= 'completed'
end

-- Returns whether any of a task's dependents may still run, or whether there are too many to check.
local function is_needed(dependents)
    if #dependents > limits.DEPENDENCIES then
        return true
    end

    for _, entry in ipairs(dependents) do
        if may_run_again(string.match(entry[4], '/(.*)$')) then
            return true
        end
    end
    return false
end

-- Each of these deletes a record unless it's still needed. It returns 'deleted', 'kept' or 'postponed', and how many
-- other records it has read.

local function visit_approval(key)
    local record = get('approval', key)
    if record and may_run_again(workflow.origin_task(record)) then
        return 'kept', 0
    elseif record then
        delete_blobs('approval', record, {'payload', 'diff'})
        delete_idempotency_key(record, key)
        delete('approval', key)
    end
    return 'deleted', 0
end

local function visit_task(key)
    local record = get('task', key)
    if not record then
        return 'deleted', 0
    end

    local dependents = scan_under(limits.DEPENDENCIES + 1, 'dep', key)
    if is_needed(dependents) or may_run_again(workflow.origin_task(record)) then
        return 'kept', #dependents
    end
    return delete_task(key), #dependents
end

-- A pass over a table's finished records can take several steps. src/machine/history/pass.rs explains its fields.
local function load_pass(kind, key)
    local pass = {kind = kind, key = key, kept = 0, must_repeat = false, deleted = 0}
    local saved = get('key', key)
    if saved then
        local kept, must_repeat = string.match(saved.digest, '^(%d+)/(.*)$')
        pass.last_kept, pass.kept, pass.must_repeat = saved.key, tonumber(kept or '0'), must_repeat == '1'
    end
    return pass
end

-- Visits the old records. Returns whether it got to the end.
local function advance_pass(pass, keeps, visit)
    local reads = 0
    local from, to = under('final', pass.kind)
    if pass.last_kept then
        from = from .. string.gsub(pass.last_kept, '/', '\0') .. '\0'
    end

    for _, entry in ipairs(scan(from, to, limits.PRUNE_READS + 1)) do
        local finished_at = entry[3]
        local key = entry[4]
        if keeps(finished_at, finals(pass.kind, state.counts) - pass.kept) then
            break
        end
        if is_full() or reads >= limits.PRUNE_READS then
            return false
        end

        local outcome, other_reads = visit(key)
        reads = reads + 1 + other_reads
        if outcome == 'kept' then
            pass.last_kept = finished_at .. '/' .. key
            pass.kept = pass.kept + 1
        elseif outcome == 'deleted' then
            pass.deleted = pass.deleted + 1
        else
            return false
        end
    end
    return true
end

-- Saves the pass for the next step or, if it's complete, lets the next one start from the beginning. Returns whether
-- there's more to do.
local function close_pass(pass, is_complete)
    local must_repeat = pass.must_repeat or (has_freed and pass.kept > 0)
    if is_complete then
        key_table.delete_if_stored(pass.key)
        return must_repeat
    end

    if pass.last_kept then
        local digest = format_int(pass.kept) .. (must_repeat and '/1' or '/0')
        put_key_record(pass.key, pass.last_kept, digest, limits.KEY_TTL)
    end
    return true
end

local NOUNS = {
    {table = 'thread', counter = 'threads', delete = delete_thread},
    {table = 'session', counter = 'sessions', delete = delete_session},
}

return run_step(function(request)
    if ACTOR == 'session' then
        refuse_policy('humans_only')
    end

    local finished_by = math.max(0, state.clock.sure - request.older_than)
    local function keeps(finished_at, count)
        return tonumber(finished_at) > finished_by and count <= request.keep
    end

    local pruned = {tasks = 0, threads = 0, approvals = 0, sessions = 0, agents = 0, more = false}
    for _, noun in ipairs(NOUNS) do
        for _, entry in ipairs(scan_under(limits.WORK_PER_STEP + 1, 'final', noun.table)) do
            local key = entry[4]
            if keeps(entry[3], finals(noun.table, state.counts)) then
                break
            end
            if is_full() or not noun.delete(key, pruned) then
                pruned.more = true
                return pruned
            end
            pruned[noun.counter] = pruned[noun.counter] + 1
        end
    end

    local approvals = load_pass('approval', key_kinds.PrunePass.prefix .. 'prune-approvals')
    local tasks = load_pass('task', key_kinds.PrunePass.prefix .. 'prune')
    local is_complete = advance_pass(approvals, keeps, visit_approval) and advance_pass(tasks, keeps, visit_task)

    pruned.approvals, pruned.tasks = approvals.deleted, tasks.deleted
    for _, pass in ipairs({approvals, tasks}) do
        pruned.more = close_pass(pass, is_complete) or pruned.more
    end
    return pruned
end)
