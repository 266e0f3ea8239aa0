-- groups: limits how many of a group's tasks are ready or running. Mirrors src/machine/task/group.rs.

groups.TAG_PREFIX = 'in-group:'

-- Returns the group that a tag names, or nil.
function groups.parse_tag(tag)
    return string.match(tag, '^in%-group:(.*)$')
end

function groups.is_tagged(record)
    local tags = record.tags
    for i = 1, #tags do
        if groups.parse_tag(tags[i]) then
            return true
        end
    end
    return false
end

-- Returns a sorted copy of the tags that names this group and no other.
function groups.with_tag(tags, name)
    local result = {groups.TAG_PREFIX .. name}
    for _, tag in ipairs(tags) do
        if not groups.parse_tag(tag) then
            result[#result + 1] = tag
        end
    end
    table.sort(result, sorts_before)
    return result
end

-- Refuses an edit that would give a task outside any group a group's tag.
function groups.refuse_new_tag(tags, stored_tags)
    for _, tag in ipairs(tags) do
        if groups.parse_tag(tag) and not contains(stored_tags, tag) then
            refuse_policy('group_tag', tag)
        end
    end
end

-- Puts a new subtask or cleanup in the companion of its parent's group, unless it has a group of its own.
function groups.choose_companion(parent, new, options)
    if parent and parent.limit > 1 and not options.group then
        local tenant, level = string.match(parent.group, '^(.*)~sub(%d%d?%d?)$')
        options.group = string.format('%s~sub%d', tenant or parent.group, math.min(tonumber(level or 0) + 1, 999))
        options.group_limit = parent.limit
        new.tags = groups.with_tag(new.tags, options.group)
    end
end

-- Records the group of a new task, if it has one.
function groups.enroll(key, record, options)
    if options.group then
        formats.start_group_history(record.seq)
        groups.add_to_roster('members', options.group, key)

        local member = {group = options.group, limit = options.group_limit or 1, seq = record.seq}
        member.replaces = options.replace
        member.is_listed = true
        key_table.put(key_kinds.Membership, record.id, member, limits.NEVER)
    end
end

function groups.find_membership(record)
    return record.tags[1] and groups.is_tagged(record) and key_table.get(key_kinds.Membership, record.id)
end

-- A line is sorted like the queue, except that priorities mustn't change the order of ordered tasks.
function groups.rank(record, member)
    return lines.rank(member.limit == 1 and limits.PRIORITY or record.priority, member.seq)
end

-- Makes a task ready if it has a place or can get one, and otherwise leaves it in line. Returns its status.
function groups.join(key, record, member)
    local group = key_table.get(key_kinds.Group, member.group) or {admitted = {}, limit_seq = 0}
    if contains(group.admitted, key) then
        return task.make_ready(key, record)
    end

    if member.seq > group.limit_seq then
        group.limit = member.limit
        group.limit_seq = member.seq
    end
    -- A place that an earlier release has failed to free soon becomes the oldest, so one read is usually enough.
    if group.admitted[1] and groups.has_left(member.group, group.admitted[1]) then
        groups.free_unused_places(member.group, group)
    end

    record.seq = member.seq
    lines.add(lines.new('group', member.group), groups.rank(record, member), key, record)
    groups.admit(member.group, group)
    return get('task', key).status == 'blocked' and 'blocked' or 'pending'
end

function groups.leave_line(key, record)
    local member = groups.find_membership(record)
    if member then
        lines.remove(lines.new('group', member.group), groups.rank(record, member), key)
    end
end

-- Passes a task's place on, if it has one.
function groups.free_place(key, member)
    local group = key_table.get(key_kinds.Group, member.group)
    for place, admitted in ipairs(group and group.admitted or {}) do
        if admitted == key then
            table.remove(group.admitted, place)
            return groups.admit(member.group, group)
        end
    end
end

-- Fills every place that isn't really in use.
function groups.refill(name)
    local group = key_table.get(key_kinds.Group, name)
    if group then
        groups.free_unused_places(name, group)
        groups.admit(name, group)
    end
end

function groups.free_unused_places(name, group)
    local in_use = {}
    for _, key in ipairs(group.admitted) do
        if not groups.has_left(name, key) then
            in_use[#in_use + 1] = key
        end
    end
    group.admitted = in_use
end

function groups.has_left(name, key)
    return groups.has_finished(key) and not groups.keep_place_while_stopping(name, key)
end

-- Returns whether a task's cancelled run may still be going. If so, the group is refilled when that run's time is up.
function groups.keep_place_while_stopping(name, key)
    local run = key_table.get(key_kinds.Stopping, key)
    if not run then
        return false
    end

    local reminder = key_kinds.Sweep.prefix .. groups.TAG_PREFIX .. name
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
    group.has_cleanups = group.has_cleanups and groups.has_unfinished_cleanup(name)
    group.is_draining = group.is_draining and #group.admitted > 0

    local line = lines.new('group', name)
    local is_first = true

    while not group.has_cleanups and not group.is_draining and #group.admitted < group.limit do
        local position = lines.front(line, 1)[1]
        if not position then
            break
        end

        -- Even a full transaction admits one task, which is all that it takes unless the limit has been raised.
        if not is_first and is_full() then
            lines.sweep_later(groups.TAG_PREFIX .. name)
            return key_table.put(key_kinds.Group, name, group, limits.NEVER)
        end
        is_first = false

        local key, record = lines.take(line, position)
        if key then
            -- Listings only find an unlisted task by its old number.
            if record.seq < state.upgrade_seq then
                task.set_listed(key, record.tags, record.seq, true)
            end
            -- With its old number, a backlog would stay ahead of every group that came later.
            record.seq = next_seq()
            task.make_ready(key, record)
            group.admitted[#group.admitted + 1] = key
        end
    end

    if #group.admitted == 0 and not group.has_cleanups then
        return delete('key', key_kinds.Group.prefix .. name)
    end
    key_table.put(key_kinds.Group, name, group, limits.NEVER)
end

-- A roster lists all a group's 'members', those that are 'outside' its line, or the 'cleanups' that it's waiting for.

function groups.roster_folder(roster, name)
    return roster .. '/' .. format_int(#name) .. ':' .. name
end

function groups.add_to_roster(roster, name, key)
    local marker = key_kinds.Roster.prefix .. groups.roster_folder(roster, name) .. '/' .. key
    put('key', marker, {key = '', digest = '', expires = limits.NEVER})
end

-- Returns whether the task was listed.
function groups.remove_from_roster(roster, name, key)
    return key_table.delete_if_stored(key_kinds.Roster.prefix .. groups.roster_folder(roster, name) .. '/' .. key)
end

-- Returns the keys of the tasks that these markers or positions stand for.
function groups.parse_tasks(markers)
    for i, marker in ipairs(markers) do
        markers[i] = string.match(marker, '^.*/(.*)$')
    end
    return markers
end

function groups.list_roster(roster, name, limit)
    return groups.parse_tasks(key_table.list(key_kinds.Roster, groups.roster_folder(roster, name), limit))
end

-- Returns whether `replace` may have to find a task while it has no place, and isn't in line.
function groups.may_wait_outside(record, member)
    return member.replaces or member.limit > 1 or record.not_before or record.has_dependencies
end

-- Deletes what a task's group has stored about it.
function groups.delete_membership(key, record)
    local member = groups.find_membership(record)
    if not member then
        return
    elseif groups.may_wait_outside(record, member) then
        groups.remove_from_roster('outside', member.group, key)
    end
    groups.remove_from_roster('members', member.group, key)
    delete('key', key_kinds.Membership.prefix .. record.id)
end

-- Keeps a group from admitting any task until a cleanup has finished.
function groups.wait_for_cleanup(name, cleanup)
    local group = key_table.get(key_kinds.Group, name) or {}
    group.has_cleanups = true
    groups.add_to_roster('cleanups', name, cleanup)
    key_table.put(key_kinds.Group, name, group, limits.NEVER)
end

function groups.stop_waiting_for_cleanup(name, cleanup)
    local group = groups.remove_from_roster('cleanups', name, cleanup) and key_table.get(key_kinds.Group, name)
    if group then
        groups.admit(name, group)
    end
end

function groups.has_unfinished_cleanup(name)
    while true do
        local cleanup = groups.list_roster('cleanups', name, 1)[1]
        if not cleanup or not groups.has_finished(cleanup) then
            return cleanup ~= nil
        end
        groups.remove_from_roster('cleanups', name, cleanup)
    end
end

-- Lists a group's unfinished tasks and its failed replacement, or at least more than can be replaced. Those in line
-- come first.
function groups.list_superseded(name)
    local limit = limits.REPLACED_TASKS + 1
    local group = key_table.get(key_kinds.Group, name)
    local lists = {
        groups.parse_tasks(lines.front(lines.new('group', name), limit)),
        groups.list_roster('outside', name, limit),
        group and group.admitted or {},
    }

    local keys = {}
    for _, list in ipairs(lists) do
        for _, key in ipairs(list) do
            local record = get('task', key)
            if not record or (FINAL_STATUSES[record.status] and not task.has_failed(record)) then
                groups.remove_from_roster('outside', name, key)
            elseif not contains(keys, key) then
                keys[#keys + 1] = key
            end
        end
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
        for _, cleanup in ipairs(cleanups.list_own_unfinished(key, get('task', key))) do
            groups.wait_for_cleanup(name, cleanup)
        end
    end

    -- Only the runs that are still stopping have places now.
    local group = key_table.get(key_kinds.Group, name)
    if group then
        group.is_draining = true
        groups.admit(name, group)
    end
end
