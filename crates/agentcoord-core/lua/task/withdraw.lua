-- task/withdraw: undoes a claim that its caller has abandoned, or voids one that arrives late.
-- op {request, confirm}
-- returns {key?}

-- Returns the task that a claim or confirm request was granted.
local function key_of(number)
    local reply = reply_or_void(number)
    local claim = reply and reply.claimed
    return claim and claim.key
end

-- Puts a task that was claimed under this ticket back into its queue, as if it had not been claimed.
local function give_back(key, ticket)
    local record = key and edit('task', key)
    if not record or record.ticket ~= ticket then
        return nil
    end
    task.free(key, record)
    record.attempt = math.max(0, record.attempt - 1)
    task.ready(key, record)
    return key
end

return step(function(op)
    local ticket = ticket_of(op.request)
    local back = nil
    if op.confirm then
        back = give_back(key_of(op.confirm), ticket)
    end
    back = give_back(key_of(op.request), ticket) or back
    local waiter = get('task_ticket', ticket)
    if waiter then
        delete('task_ticket', ticket)
        back = give_back(waiter.offered, ticket) or back
    end
    return {key = back}
end)
