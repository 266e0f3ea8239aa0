-- lines: where groups and pauses hold tasks back. Mirrors src/machine/task/line.rs.

local lines = {}

-- Stores a task that has just been put in a line.
function lines.hold_back(key, record)
    record.status = 'blocked'
    task.set_note(record, nil)
    record.search = nil
    put('task', key, record)
end

-- Has the next transaction continue moving the tasks with this tag into or out of their line.
function lines.sweep_later(tag)
    wake('leader')
    put('key', key_kinds.Sweep.prefix .. tag, {key = '', digest = '', expires = 0})
end
