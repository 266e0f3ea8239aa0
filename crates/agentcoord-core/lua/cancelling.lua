-- cancelling: cancels one task or a list of them. Mirrors src/machine/task/cancelling.rs and cancel_lists.rs.

task.SELECTION_FOLDER = 'selection'

function task.describe_cancellation(by, reason)
    return 'cancelled by ' .. by .. (reason and ': ' .. reason or '')
end

function task.cancel_task(key, record, reason, task_reason)
    task.leave_line(record)
    record.error = reason
    task.set_reason(record, task_reason)

    -- Ending the claim clears both.
    local ticket = record.ticket
    local is_offer = record.offer ~= nil
    if is_offer then
        -- The worker never got the task, so it mustn't look as if it had run.
        task.end_claim(key, record)
        record.attempt = math.max(0, record.attempt - 1)
    end

    task.begin_stopping(key, record)
    task.finish_task(key, record, 'cancelled')
    workflow.cue(workflow.abandon, key)
    task.notify_claim(ticket, is_offer)
end

-- Cancels as many tasks as fit in this transaction, and lists the rest in a record that's due at once.
function task.cancel_list(list_key, keys, reason)
    local reads = 0
    for position, key in string.gmatch(keys, '()([^,]+)') do
        if is_full() or reads >= limits.WAIT_READS then
            wake('leader')
            return put('key', list_key, {key = string.sub(keys, position), digest = reason, expires = 0})
        end

        local record = get('task', key)
        if record and not FINAL_STATUSES[record.status] then
            task.cancel_task(key, copy('task', record), reason)
        end
        reads = reads + 1
    end
    key_table.delete_if_stored(list_key)
end

function task.is_listed(folder, key)
    for _, list_key in ipairs(key_table.list(key_kinds.Cancellation, folder, limits.WORK_PER_STEP, 0)) do
        if string.find(',' .. get('key', list_key).key, ',' .. key .. ',', 1, true) then
            return true
        end
    end
    return false
end

-- Returns whether a task is on a list, or is going to be once one of its ancestors has been cancelled.
function task.is_being_cancelled(key)
    -- Lists are due at time 0, so there's nothing to read unless something else is too.
    if state.next_due > 0 then
        return false
    end

    for _ = 1, limits.WORK_PER_STEP do
        local record = get('task', key)
        if not record or FINAL_STATUSES[record.status] then
            break
        elseif task.is_listed(task.SELECTION_FOLDER, key) then
            return true
        end

        local parent = record.parent
        if not parent then
            break
        elseif task.is_listed(parent, key) then
            return true
        end
        key = parent
    end
    return false
end
