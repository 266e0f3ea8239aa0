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

-- Records the group of a new task, if it has one.
function groups.enroll(record, options)
    if options.group then
        local member = {group = options.group, limit = options.group_limit or 1, seq = record.seq}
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
    -- A place that was never freed soon becomes the oldest, so one read is enough to notice it.
    if group.admitted[1] and groups.has_finished(group.admitted[1]) then
        groups.free_finished_places(group)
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
        groups.free_finished_places(group)
        groups.admit(name, group)
    end
end

-- An earlier release doesn't free a task's place when it finishes the task.
function groups.free_finished_places(group)
    local unfinished = {}
    for _, key in ipairs(group.admitted) do
        if not groups.has_finished(key) then
            unfinished[#unfinished + 1] = key
        end
    end
    group.admitted = unfinished
end

function groups.has_finished(key)
    local record = get('task', key)
    return not record or FINAL_STATUSES[record.status]
end

-- Gives the free places to the first tasks in line, and stores the group.
function groups.admit(name, group)
    local line = lines.new('group', name)
    local is_first = true

    while #group.admitted < group.limit do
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
            -- With its old number, a backlog would stay ahead of every group that came later.
            record.seq = next_seq()
            task.make_ready(key, record)
            group.admitted[#group.admitted + 1] = key
        end
    end

    if #group.admitted == 0 then
        return delete('key', key_kinds.Group.prefix .. name)
    end
    key_table.put(key_kinds.Group, name, group, limits.NEVER)
end
