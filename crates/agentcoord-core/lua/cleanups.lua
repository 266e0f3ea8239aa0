-- cleanups: the tasks that follow each ending without completion. Mirrors src/machine/task/cleanup.rs.

cleanups.CAPABILITY = 'agentcoord:cleanup'

-- Returns the key of the task that this one cleans up after, if it's a cleanup task.
function cleanups.cleanup_of(record)
    if record.requires[1] == cleanups.CAPABILITY and not record.requires[2] and record.key then
        return string.match(record.key, '^cleanup%-of/(.*)$')
    end
end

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

-- Stores the options that a new task will need later, if it has any.
function cleanups.keep_options(id, options)
    cleanups.put_unless_empty(id, {
        cleanup = options.cleanup, cleanup_attempts = options.cleanup_attempts, trace_context = options.trace_context,
        is_unclaimed = options.queue_rerun, module = options.module, parameters = options.parameters,
    })
end

function cleanups.put_unless_empty(id, extras)
    if next(extras) then
        key_table.put(key_kinds.Extras, id, extras, limits.NEVER)
    end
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

-- Creates the cleanup of a task that has just ended without completing, if it has asked for one. `stopping` is the
-- token of a run that may still be going.
function cleanups.follow_ending(key, record, member, stopping)
    local kept = key_table.get(key_kinds.Extras, record.id)
    if not kept or not kept.cleanup then
        return
    end

    local new_key, seq = cleanups.choose_key(record.id)
    local id = new_key .. string.sub(record.id, limits.SHORT_ID + 1)
    kept.last_cleanup = new_key
    kept.stopping = stopping
    key_table.put(key_kinds.Extras, record.id, kept, limits.NEVER)

    local ending = {
        id = record.id, status = record.status, reason = record.error, group = member and member.group or nil,
    }
    key_table.put(key_kinds.Ending, id, ending, limits.NEVER)
    cleanups.put_unless_empty(id, {trace_context = kept.trace_context, is_unclaimed = stopping and true})

    local cleanup = copy('task', {
        id = id, title = 'Clean up after task ' .. key, status = 'pending', priority = record.priority, seq = seq,
        tags = {kept.cleanup}, requires = {cleanups.CAPABILITY}, attempt = 0, crashes = 0,
        max_attempts = kept.cleanup_attempts or limits.MAX_ATTEMPTS,
        has_default_attempts = not kept.cleanup_attempts or nil,
        created_by = record.created_by, created_at = wall, key = 'cleanup-of/' .. key, reason = task.PLAIN,
        retry_at = stopping and now + limits.STOP_TIMEOUT,
    })
    task.wait_for_run(key, new_key, cleanup)

    local options = {}
    groups.choose_companion(member, cleanup, options)
    groups.enroll(new_key, cleanup, options)
    task.set_listed(new_key, cleanup.tags, seq, true)

    -- What it cleans up may still be in use by the task that had the key before.
    local earlier = kept.predecessor and get('task', kept.predecessor)
    if earlier and earlier.key == record.key then
        task.wait_for_ending(kept.predecessor, earlier, new_key, cleanup)
    end
    -- That task may need the group's place first.
    local is_waiting = cleanup.waits_for
    task.enqueue(new_key, cleanup)

    if member and member.limit == 1 and not is_waiting then
        groups.wait_for_cleanup(member.group, new_key)
    end
end

-- Returns the task (read-only) if it was cancelled under this claim, and a step's result can still reach its cleanup,
-- or its next run if it has none. Otherwise returns a refusal as the third value.
function cleanups.require_stopping_claim(id, token)
    local key, record = find('task', id)
    if not key then
        return nil, nil, {not_found = {noun = 'task', id = normalize_id(id)}}
    end

    local kept = task.get_extras(record)
    local run = not kept.cleanup and key_table.get(key_kinds.Stopping, key)
    if run and run.token == token and not run.is_outdated then
        return key, record
    end

    -- A retry changes the status, and any later ending replaces the token.
    local cleanup = record.status == 'cancelled' and kept.stopping == token and get('task', kept.last_cleanup)
    if cleanup and task.get_extras(cleanup).is_unclaimed then
        return key, record
    end
    return nil, nil, {stale = {noun = 'task', id = key, owner = task.holder_name(record), current = record.token}}
end

-- Lets the group that was waiting for a cleanup continue.
function cleanups.release_group(key, record)
    local ending = key_table.get(key_kinds.Ending, record.id)
    if ending and ending.group then
        groups.stop_waiting_for_cleanup(ending.group, key)
    end
end

function cleanups.find_last(record)
    local kept = key_table.get(key_kinds.Extras, record.id)
    return kept and kept.last_cleanup
end

-- Lists the cleanups that whatever follows a finished task has to wait for: its latest, and any that it was still
-- waiting for itself.
function cleanups.list_unfinished(key, record)
    local candidates = {cleanups.find_last(record)}
    for _, entry in ipairs(record.waits_for and scan_under(limits.DEPENDENCIES, 'needs', key) or {}) do
        candidates[#candidates + 1] = string.match(entry[#entry], '^(.-)/')
    end

    local unfinished = {}
    for _, candidate in ipairs(candidates) do
        local found = get('task', candidate)
        if found and cleanups.cleanup_of(found) and not FINAL_STATUSES[found.status] then
            unfinished[#unfinished + 1] = candidate
        end
    end
    return unfinished
end

-- Lists only those that were created for this task.
function cleanups.list_own_unfinished(key, record)
    local own = {}
    for _, candidate in ipairs(cleanups.list_unfinished(key, record)) do
        if cleanups.cleanup_of(get('task', candidate)) == key then
            own[#own + 1] = candidate
        end
    end
    return own
end

-- Makes a task that's being retried wait for its cleanup. If it's a cleanup itself, its task mustn't have been retried
-- since.
function cleanups.prepare_retry(key, record)
    local ended_key = cleanups.cleanup_of(record)
    if ended_key then
        local ended = get('task', ended_key)
        if not (ended and task.is_retriable(ended) and cleanups.find_last(ended) == key) then
            local expected = "its task's latest cleanup"
            refuse({wrong_state = {noun = 'task', id = key, actual = 'outdated', expected = expected}})
        end
        return
    end

    local last = cleanups.find_last(record)
    if last and not groups.has_finished(last) and not get('dependency', last .. '/' .. key) then
        record.has_dependencies = true
        task.add_dependency(key, record, last, 'open')
    end
end

-- Returns whether a cleanup may still read a finished task's payload and steps.
function cleanups.is_needed_by_cleanup(key, record)
    local last_key = cleanups.find_last(record)
    if not last_key then
        return false
    end

    -- Only the latest can be retried.
    local last = get('task', last_key)
    if last and task.is_retriable(last) and task.is_retriable(record) then
        return true
    end
    return #cleanups.list_own_unfinished(key, record) > 0
end

function cleanups.delete_options(record)
    if cleanups.cleanup_of(record) then
        delete('key', key_kinds.Ending.prefix .. record.id)
    end
    key_table.delete_if_stored(key_kinds.Extras.prefix .. record.id)
end
