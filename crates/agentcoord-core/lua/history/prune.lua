-- history/prune: deletes finished records that exceed the age or count limit, oldest first, as many as fit in one
-- transaction.
-- request {older_than, keep}
-- returns {tasks, threads, approvals, sessions, agents, more}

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

-- A pass over a table's finished records can take several transactions. src/machine/history/pass.rs explains its
-- fields.
local function load_pass(kind, request)
    local cutoff = string.format('%d/%d', request.older_than, request.keep)
    local key = key_kinds.PrunePass.prefix .. kind .. '/' .. cutoff
    local pass = {kind = kind, key = key, cutoff = cutoff, kept = 0, must_repeat = false, deleted = 0, reads = 0}
    local saved = get('key', key)
    if saved then
        local kept, must_repeat = string.match(saved.digest, '^(%d+)/(.*)$')
        pass.last_kept, pass.kept, pass.must_repeat = saved.key, tonumber(kept or '0'), must_repeat == '1'
    end
    return pass
end

-- Moves a pass past a failed task that it has spared. Returns whether it has skipped ahead, to where an earlier pass
-- got.
local function pass_over(pass, position)
    local earlier = not pass.spared and key_table.get(key_kinds.Spared, pass.cutoff)
    if earlier and not sorts_before(earlier.last, position) then
        pass.last_kept = earlier.last
        pass.kept = math.max(pass.kept, earlier.kept)
        return true
    end

    local latest = pass.spared or earlier
    pass.last_kept = position
    pass.spared = {last = position, kept = pass.kept, expires = latest and latest.expires or now + limits.SPARED_TTL}
    return false
end

-- Visits the old records. Returns whether it got to the end.
local function advance_pass(pass, keeps, visit)
    local from, to = under('final', pass.kind)
    if pass.last_kept then
        from = from .. string.gsub(pass.last_kept, '/', '\0') .. '\0'
    end

    -- A transaction is usually full after this many, so reading all that it may visit would be wasted.
    local entries = scan(from, to, limits.WORK_PER_STEP + 1)
    local keys = new_list()
    for i = 1, #entries do
        keys[i] = entries[i][4]
    end

    for i, entry in ipairs(entries) do
        local finished_at = entry[3]
        local key = entry[4]
        if keeps(finished_at, finals(pass.kind, state.counts) - pass.kept) then
            return true
        end
        if is_full() or pass.reads >= limits.PRUNE_READS then
            return false
        end

        if i == 1 then
            prefetch(pass.kind, keys)
        end
        local outcome, other_reads = visit(key, pass)
        pass.reads = pass.reads + 1 + other_reads
        if outcome == 'kept' then
            pass.last_kept = finished_at .. '/' .. key
            pass.kept = pass.kept + 1
        elseif outcome == 'spared' then
            if pass_over(pass, finished_at .. '/' .. key) then
                return advance_pass(pass, keeps, visit)
            end
        elseif outcome == 'deleted' then
            pass.deleted = pass.deleted + 1
        else
            return false
        end
    end
    return #entries <= limits.WORK_PER_STEP or advance_pass(pass, keeps, visit)
end

-- Saves the pass for the next transaction or, if it's complete, lets the next one start from the beginning. Returns
-- whether there's more to do.
local function close_pass(pass, is_complete, has_freed)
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

-- Keeps later imports from queuing a pruned task's item again, if it was completed.
local function remember_import(key, record)
    if record.status == 'completed' and (record.issue or record.fingerprint) then
        put('pruned_import', record.id, {
            short_id = key, title = record.title, seq = record.seq, created_at = record.created_at,
            completed_at = record.completed_at, fingerprint = record.fingerprint,
        })
    end
end

local NOUNS = {
    {table = 'thread', counter = 'threads', delete = delete_thread},
    {table = 'session', counter = 'sessions', delete = delete_session},
}

return run_transaction(function(request)
    if ACTOR == 'session' then
        refuse_policy('humans_only')
    end

    local finished_by = math.max(0, state.clock.sure - request.older_than)
    local function keeps(finished_at, count)
        return tonumber(finished_at) > finished_by and count <= request.keep
    end

    -- Over the count limit, other tasks go before failed ones. See src/machine/history/cutoff.rs.
    local max_failures = request.keep - math.floor(request.keep / 10)
    local function visit_task(key, pass)
        local record = get('task', key)
        if record and record.unread and record.completed_at > finished_by then
            return 'kept', 0
        end
        local has_failed = record and (record.status == 'failed' or record.status == 'dead')
        if has_failed and record.completed_at > finished_by and state.counts.failed + state.counts.dead <= max_failures then
            return 'spared', 0
        end
        local outcome, reads = deletion.visit_task(key, pass)
        if record and outcome == 'deleted' then
            remember_import(key, record)
        end
        return outcome, reads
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

    local approvals = load_pass('approval', request)
    local tasks = load_pass('task', request)
    local is_complete = advance_pass(approvals, keeps, deletion.visit_approval)
        and advance_pass(tasks, keeps, visit_task)
    if tasks.spared then
        key_table.put(key_kinds.Spared, tasks.cutoff, tasks.spared, tasks.spared.expires)
    end

    pruned.approvals, pruned.tasks = approvals.deleted, tasks.deleted
    for _, pass in ipairs({approvals, tasks}) do
        pruned.more = close_pass(pass, is_complete, tasks.has_freed) or pruned.more
    end
    return pruned
end)
