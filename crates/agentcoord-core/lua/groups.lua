-- groups: limits how many of a group's tasks are ready or running. Mirrors src/machine/task/group.rs.

-- Returns the group that a tag stands for, or nil.
function groups.parse_tag(tag)
    return string.match(tag, '^in%-group:(.*)$')
end

-- Puts a new subtask or cleanup in the companion of its parent's group, unless it has a group of its own.
function groups.choose_companion(parent, options)
    if parent and parent.limit > 1 and not options.group then
        local tenant, level = string.match(parent.group, '^(.*)~sub(%d%d?%d?)$')
        options.group = string.format('%s~sub%d', tenant or parent.group, math.min(tonumber(level or 0) + 1, 999))
        options.group_limit = parent.limit
    end
end

-- Records the group of a new task, if it has one.
function groups.enroll(record, options)
    record.membership = options.group
        and {group = options.group, limit = options.group_limit or 1, seq = record.seq, replaces = options.replace}
end

-- Returns a copy of a group to modify and put. It's empty if the group has no tasks under way.
function groups.load(name)
    local group = edit('group', name)
    if not group then
        return {limit = 0, admitted = {}, limit_seq = 0, has_cleanups = false, is_draining = false}
    end
    group.admitted = {unpack(group.admitted)}
    return group
end

-- Makes a task ready if it has a place or can get one, and otherwise leaves it in line. Returns its status.
function groups.join(key, record, member)
    local group = groups.load(member.group)
    if contains(group.admitted, key) then
        return task.make_ready(key, record)
    end

    if member.seq > group.limit_seq then
        group.limit = member.limit
        group.limit_seq = member.seq
    end

    record.seq = member.seq
    record.is_in_line = true
    lines.hold_back(key, record)
    groups.admit(member.group, group)
    return get('task', key).status == 'blocked' and 'blocked' or 'pending'
end

-- Passes a task's place on, if it has one.
function groups.free_place(key, member)
    local group = groups.load(member.group)
    for place, admitted in ipairs(group.admitted) do
        if admitted == key then
            table.remove(group.admitted, place)
            return groups.admit(member.group, group)
        end
    end
end

-- Frees the places of the cancelled runs whose time is up, and fills them.
function groups.refill(name)
    local group = edit('group', name)
    if not group then
        return
    end

    local in_use = {}
    for _, key in ipairs(group.admitted) do
        if not groups.has_finished(key) or groups.keep_place_while_stopping(name, key) then
            in_use[#in_use + 1] = key
        end
    end
    group.admitted = in_use
    groups.admit(name, group)
end

-- Returns whether a task's cancelled run may still be going. If so, the group is refilled when that run's time is up.
function groups.keep_place_while_stopping(name, key)
    local run = key_table.get(key_kinds.Stopping, key)
    if not run then
        return false
    end

    local reminder = key_kinds.Sweep.prefix .. task.GROUP_PREFIX .. name
    local earlier = get('key', reminder)
    if not earlier or earlier.expires > run.ends then
        wake('leader')
        put('key', reminder, {key = '', digest = '', expires = run.ends})
    end
    return true
end

function groups.has_finished(key)
    local record = get('task', key)
    return not record or FINAL_STATUSES[record.status]
end

-- Gives the free places to the first tasks in line, and stores the group.
function groups.admit(name, group)
    group.has_cleanups = group.has_cleanups and list_keys(1, 'cleanup', name)[1] ~= nil
    group.is_draining = group.is_draining and #group.admitted > 0

    local is_first = true
    while not group.has_cleanups and not group.is_draining and #group.admitted < group.limit do
        local key = list_keys(1, 'line', name)[1]
        local record = key and edit('task', key)
        local runs_alone = record and record.membership.limit == 1
        if not record or (runs_alone and #group.admitted > 0) then
            break
        end
        -- Even a full transaction admits one task, which is all that it takes unless the limit has been raised.
        if not is_first and is_full() then
            lines.sweep_later(task.GROUP_PREFIX .. name)
            break
        end
        is_first = false

        -- With its old number, a backlog would stay ahead of every group that came later.
        record.seq = next_seq()
        record.is_in_line = nil
        task.make_ready(key, record)
        group.admitted[#group.admitted + 1] = key
        group.is_draining = runs_alone
    end

    if #group.admitted == 0 and not group.has_cleanups then
        return delete('group', name)
    end
    put('group', name, group)
end

function groups.fill_places(name)
    if get('group', name) then
        groups.admit(name, groups.load(name))
    end
end

-- Keeps the ended task's group from admitting any task until a cleanup has finished. Doesn't put the cleanup.
function groups.wait_for_cleanup(cleanup)
    local name = cleanup.ending.group
    if name then
        local group = groups.load(name)
        group.has_cleanups = true
        cleanup.holds_group = true
        put('group', name, group)
    end
end

-- Lists a group's unfinished tasks and its failed replacement, or at least more than can be replaced. Those with a
-- place come last.
function groups.list_superseded(name)
    local admitted = groups.load(name).admitted
    local keys, with_place = {}, {}
    for _, key in ipairs(list_keys(limits.REPLACED_TASKS + 1, 'open', name)) do
        table.insert(contains(admitted, key) and with_place or keys, key)
    end
    for _, key in ipairs(with_place) do
        keys[#keys + 1] = key
    end
    return keys
end

-- Cancels a group's unfinished tasks in favor of a new one. Mirrors src/machine/task/replacing.rs.
function groups.replace_tasks(name, new_key, by)
    local keys = groups.list_superseded(name)
    if #keys > limits.REPLACED_TASKS then
        refuse({wrong_state = {noun = 'task', id = new_key, actual = 'replacing too many', expected = name}})
    end

    local reason = task.describe_cancellation(by, 'replaced by task ' .. new_key)
    for _, key in ipairs(keys) do
        task.cancel_task(key, edit('task', key), reason)

        -- With a limit above 1, a group doesn't usually wait for cleanups.
        for _, cleanup_key in ipairs(cleanups.list_own_unfinished(key, get('task', key))) do
            local cleanup = edit('task', cleanup_key)
            groups.wait_for_cleanup(cleanup)
            put('task', cleanup_key, cleanup)
        end
    end

    -- Only the runs that are still stopping have places now.
    if get('group', name) then
        local group = groups.load(name)
        group.is_draining = true
        groups.admit(name, group)
    end
end
