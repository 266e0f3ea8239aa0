-- formats: the rules for what earlier releases have stored. Mirrors src/machine/formats.rs.

local formats = {}

-- Records that approvals follow the calendar from this new one on, unless that has been recorded before.
function formats.start_calendar(seq)
    if not key_table.get(key_kinds.CalendarStart, '') then
        key_table.put(key_kinds.CalendarStart, '', {seq = seq}, limits.NEVER)
    end
end

-- Returns whether an approval counts the time during which the lease clock is paused.
function formats.follows_calendar(record)
    local start = key_table.get(key_kinds.CalendarStart, '')
    return start and start.seq <= record.seq
end

-- Records that the groups list every finished task from this new one on, unless that has been recorded before.
function formats.start_group_history(seq)
    if not key_table.get(key_kinds.HistoryStart, '') then
        local has_earlier_members = key_table.list_all(key_kinds.Membership, 1)[1]
        key_table.put(key_kinds.HistoryStart, '', {seq = has_earlier_members and seq or 0}, limits.NEVER)
    end
end

-- Returns whether a step has followed the rejection that ended a task, if an earlier release has stored its call log.
function formats.has_reacted_to_rejection(log)
    return log.is_rejected and log.advice ~= '' and log.ended_by[1] ~= nil
end
