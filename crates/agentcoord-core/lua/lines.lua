-- lines: where groups and pauses hold tasks back. Mirrors src/machine/task/line.rs.

local lines = {}

lines.NOTES = {group = 'waiting for its turn', pause = 'paused'}

-- Returns 'group' or 'pause' if a task is held back.
function lines.find_hold(record)
    if record.status ~= 'blocked' or record.waits_for then
        return nil
    end

    for hold, note in pairs(lines.NOTES) do
        if record.note == note then
            return hold
        end
    end
end

-- `name` is a group's name or a paused tag.
function lines.new(hold, name)
    return {hold = hold, folder = hold .. '/' .. format_int(#name) .. ':' .. name}
end

function lines.rank(priority, seq)
    return format_int(math.max(0, 5 - priority)) .. pad(seq)
end

function lines.position(line, rank, key)
    return key_kinds.Position.prefix .. line.folder .. '/' .. rank .. '/' .. key
end

-- Stores a task as waiting in a line. The lowest rank comes first.
function lines.add(line, rank, key, record)
    record.status = 'blocked'
    task.set_note(record, lines.NOTES[line.hold])
    record.search = nil

    put('key', lines.position(line, rank, key), {key = '', digest = '', expires = limits.NEVER})
    put('task', key, record)
end

function lines.remove(line, rank, key)
    key_table.delete_if_stored(lines.position(line, rank, key))
end

-- Returns the first positions.
function lines.front(line, limit)
    return key_table.list(key_kinds.Position, line.folder, limit)
end

-- Deletes a position, and returns its task's key and record for the caller to put. There's none if an earlier release
-- has cancelled the task.
function lines.take(line, position)
    delete('key', position)

    local key = string.match(position, '^.*/(.*)$')
    local record = edit('task', key)
    if record and lines.find_hold(record) == line.hold then
        record.note = nil
        return key, record
    end
end

-- Has the next transaction continue moving the tasks with this tag into or out of their line.
function lines.sweep_later(tag)
    wake('leader')
    put('key', key_kinds.Sweep.prefix .. tag, {key = '', digest = '', expires = 0})
end
