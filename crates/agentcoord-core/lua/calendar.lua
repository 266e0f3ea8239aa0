-- calendar: makes waits count the time during which the lease clock was paused. Mirrors src/machine/calendar.rs.

-- Has the waits from this position in the `due` index corrected as soon as possible.
function calendar.catch_up_from(position)
    state.next_due = 0
    wake('leader')
    put('key', key_kinds.CatchUp.prefix, {key = position, digest = '', expires = 0})
end

function calendar.begin_epoch()
    if state.counts.approvals + state.counts.scheduled > 0 then
        local start = under('due')
        calendar.catch_up_from(start)
    end
end

function calendar.is_catching_up()
    return get('key', key_kinds.CatchUp.prefix) ~= nil
end

function calendar.correct_approval(key)
    local record = edit('approval', key)
    if not record or record.outlasts_downtime then
        return
    end

    local left = record.expires_at - wall
    if left <= 0 then
        approval.expire(key)
    elseif now + left < record.deadline then
        record.deadline = now + left
        put('approval', key, record)
    end
end

function calendar.correct_task(key)
    local record = edit('task', key)
    if not record or record.status ~= 'scheduled' then
        return
    end

    local left = record.retry_at and record.retry_wall and math.max(0, record.retry_wall - wall)
    if left and now + left < record.retry_at then
        record.retry_at = now + left
        task.enqueue(key, record)
    end
end

-- Corrects as many waits as fit in this transaction.
function calendar.catch_up(key, position)
    local _, to = under('due')
    for i, entry in ipairs(scan(position.key, to, limits.WORK_PER_STEP + 1)) do
        if is_full() or i > limits.WORK_PER_STEP then
            return calendar.catch_up_from(table.concat(entry, '\0'))
        elseif entry[3] == 'approval' then
            calendar.correct_approval(entry[4])
        elseif entry[3] == 'task' then
            calendar.correct_task(entry[4])
        end
    end
    delete('key', key)
end
