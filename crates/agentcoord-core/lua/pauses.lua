-- pauses: moves paused tasks aside, and brings them back. Mirrors src/machine/task/paused.rs and pausing.rs.

pauses.FOLDER = 'tag'

function pauses.name(tag)
    return pauses.FOLDER .. '/' .. tag
end

function pauses.is_paused(tag)
    return get('key', key_kinds.Pause.prefix .. pauses.name(tag)) ~= nil
end

-- Returns whether any pause is in effect.
--
-- This usually costs no command, because the answer is remembered in the unpacked state. The next call only
-- reuses that table if nothing else has written to the workspace in between (see state.lua).
function pauses.exist()
    if state.has_pauses == nil then
        state.has_pauses = key_table.list(key_kinds.Pause, pauses.FOLDER, 1)[1] ~= nil
    end
    return state.has_pauses
end

-- Returns the tag of a pause that applies to a task, or nil.
function pauses.find(record)
    if not pauses.exist() then
        return nil
    end

    for _, tag in ipairs({'', unpack(task.selectors(record))}) do
        if pauses.is_paused(tag) then
            return tag
        end
    end
end

-- Must be called when a pause begins or ends.
function pauses.forget_check()
    state.has_pauses = nil
end

-- Moves a ready task to a pause's line. It keeps its sequence number, and any place that it has in a group.
function pauses.set_aside(tag, key, record)
    record.paused_by = tag
    lines.hold_back(key, record)
end

function pauses.set_ready_tasks_aside(tag)
    for _, entry in ipairs(scan_under(limits.WORK_PER_STEP + 1, 'ready', tag)) do
        if is_full() then
            return lines.sweep_later(tag)
        end
        pauses.set_aside(tag, entry[5], edit('task', entry[5]))
    end
end

function pauses.bring_tasks_back(tag)
    for _, key in ipairs(list_keys(limits.WORK_PER_STEP + 1, 'paused', tag)) do
        if is_full() then
            return lines.sweep_later(tag)
        end

        local record = edit('task', key)
        record.paused_by = nil
        task.make_ready(key, record)
    end
end

-- Moves as many of a tag's tasks to where they belong as fit in this transaction. Returns whether any are left.
function pauses.sweep_tag(tag)
    local reminder = key_kinds.Sweep.prefix .. tag
    key_table.delete_if_stored(reminder)

    if pauses.is_paused(tag) then
        pauses.set_ready_tasks_aside(tag)
    else
        pauses.bring_tasks_back(tag)
    end

    local group = groups.parse_tag(tag)
    if group then
        groups.refill(group)
    end
    local next_sweep = get('key', reminder)
    return next_sweep ~= nil and next_sweep.expires == 0
end
