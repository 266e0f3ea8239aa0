-- lock/withdraw: undoes an acquire that its caller has abandoned, or voids one that arrives late.
-- op {request, confirm}
-- returns {paths}

-- Returns the ID of the lock that an acquire or confirm request was granted.
local function lock_of(request_number)
    local reply = reply_or_void(request_number)
    local granted = reply and reply.granted
    return granted and not granted.reacquired and granted.number
end

return step(function(op)
    local ticket = ticket_of(op.request)
    local paths = {}
    local function undo(request_number)
        local id = request_number and lock_of(request_number)
        local record = id and get('lock', text(id))
        if record and record.ticket == ticket then
            lock.drop_lock(text(id))
            paths = record.paths
        end
    end
    undo(op.confirm)
    undo(op.request)
    local waiter = get('lock_ticket', ticket)
    if waiter then
        delete('lock_ticket', ticket)
        if waiter.offered then
            lock.drop_lock(text(waiter.offered))
            paths = waiter.paths
        else
            lock.leave(waiter)
        end
    end
    return {paths = paths}
end)
