-- cleanups: the tasks that follow each ending without completion. Mirrors src/machine/task/cleanup.rs.

cleanups.CAPABILITY = 'agentcoord:cleanup'

-- Returns the sorted capabilities of a claim for these tags.
function cleanups.capabilities_for(actor, tags)
    local own = actor.session.capabilities or {}
    for i = 1, #tags do
        if string.sub(tags[i], -8) == '.cleanup' and not contains(own, cleanups.CAPABILITY) then
            local all = {cleanups.CAPABILITY, unpack(own)}
            table.sort(all, sorts_before)
            return all
        end
    end
    return own
end

-- Derives a free short ID from a task's ID, and returns it with a sequence number.
function cleanups.choose_key(id)
    local start = tonumber(string.sub(id, 1, limits.SHORT_ID), 16)
    while true do
        local seq = next_seq()
        local key = string.format('%08x', (start + seq % 2 ^ 20 * 0x9e3779b1) % 2 ^ 32)
        if not get('task', key) then
            return key, seq
        end
    end
end

-- Creates the cleanup of a task that has asked for one, and has just ended without completing. `stopping` is the token
-- of a run that may still be going.
function cleanups.follow_ending(key, record, stopping)
    local new_key, seq = cleanups.choose_key(record.id)
    update_task(key, 'last_cleanup', new_key)
    update_task(key, 'stopping', stopping)

    local member = record.membership
    local cleanup = copy('task', {
        id = new_key .. string.sub(record.id, limits.SHORT_ID + 1), title = 'Clean up after task ' .. key,
        status = 'pending', priority = record.priority, seq = seq, tags = {record.cleanup},
        requires = {cleanups.CAPABILITY}, attempt = 0, crashes = 0,
        max_attempts = record.cleanup_attempts or limits.MAX_ATTEMPTS,
        has_default_attempts = not record.cleanup_attempts or nil,
        created_by = record.created_by, created_at = wall, trace_context = record.trace_context,
        ending = {
            task = key, status = record.status, reason = record.error, group = member and member.group,
            renewed_id = record.renewed_id,
        },
        is_unclaimed = stopping and true, retry_at = stopping and now + limits.STOP_TIMEOUT,
    })
    task.wait_for_run(key, new_key, cleanup)

    local options = {}
    groups.choose_companion(member, options)
    groups.enroll(cleanup, options)

    -- What it cleans up may still be in use by the task that had the key before.
    local earlier = record.predecessor and get('task', record.predecessor)
    if earlier and earlier.key == record.key then
        task.wait_for_ending(record.predecessor, earlier, new_key, cleanup)
    end
    -- That task may need the group's place first.
    if member and member.limit == 1 and not cleanup.waits_for then
        groups.wait_for_cleanup(cleanup)
    end
    task.enqueue(new_key, cleanup)
end

-- Returns the task (read-only) if it was cancelled under this claim, and a step's result can still reach its cleanup,
-- or its next run if it has none. Otherwise returns a refusal as the third value.
function cleanups.require_stopping_claim(id, token)
    local key, record = find('task', id)
    if not key then
        return nil, nil, {not_found = {noun = 'task', id = normalize_id(id)}}
    end

    local run = not record.cleanup and key_table.get(key_kinds.Stopping, key)
    if run and run.token == token and not run.is_outdated then
        return key, record
    end

    -- A retry changes the status, and any later ending replaces the token.
    local cleanup = record.status == 'cancelled' and record.stopping == token and get('task', record.last_cleanup)
    if cleanup and cleanup.is_unclaimed then
        return key, record
    end
    return nil, nil, {stale = {noun = 'task', id = key, owner = task.holder_name(record), current = record.token}}
end

-- Lists the cleanups that whatever follows a finished task has to wait for: its latest, and any that it was still
-- waiting for itself.
function cleanups.list_unfinished(key, record)
    local candidates = {record.last_cleanup}
    for _, entry in ipairs(record.waits_for and scan_under(limits.DEPENDENCIES, 'needs', key) or {}) do
        candidates[#candidates + 1] = string.match(entry[#entry], '^(.-)/')
    end

    local unfinished = {}
    for _, candidate in ipairs(candidates) do
        local found = get('task', candidate)
        if found and found.ending and not FINAL_STATUSES[found.status] then
            unfinished[#unfinished + 1] = candidate
        end
    end
    return unfinished
end

-- Lists only those that were created for this task.
function cleanups.list_own_unfinished(key, record)
    local own = {}
    for _, candidate in ipairs(cleanups.list_unfinished(key, record)) do
        if get('task', candidate).ending.task == key then
            own[#own + 1] = candidate
        end
    end
    return own
end

-- Makes a task that's being retried wait for its cleanup. If it's a cleanup itself, its task mustn't have been retried
-- since.
function cleanups.prepare_retry(key, record)
    local ended_key = record.ending and record.ending.task
    if ended_key then
        local ended = get('task', ended_key)
        if not (ended and task.is_retriable(ended) and ended.last_cleanup == key) then
            local expected = "its task's latest cleanup"
            refuse({wrong_state = {noun = 'task', id = key, actual = 'outdated', expected = expected}})
        end
        return
    end

    local last = record.last_cleanup
    if last and not groups.has_finished(last) and not get('dependency', last .. '/' .. key) then
        task.add_dependency(key, record, last, 'open')
    end
end

-- Returns whether a cleanup may still read the input and the steps of a finished task that has had one.
function cleanups.is_needed_by_cleanup(key, record)
    -- Only the latest can be retried.
    local last = get('task', record.last_cleanup)
    if last and task.is_retriable(last) and task.is_retriable(record) then
        return true
    end
    return #cleanups.list_own_unfinished(key, record) > 0
end
