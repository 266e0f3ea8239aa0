-- lock/withdraw: undoes an acquire that its caller has abandoned, or voids one that arrives late.
-- request {request, confirm}
-- returns {paths}

-- Returns the ID of the lock that an acquire or confirm request was granted.
local function find_granted_lock(number)
    local reply = find_reply_or_void(number)
    local granted = reply and reply.granted
    return granted and not granted.reacquired and granted.number
end

return run_transaction(function(request)
    local ticket = ticket_for(request.request)
    local paths = {}

    local function undo(number)
        local id = number and find_granted_lock(number)
        local record = id and get('lock', format_int(id))
        if record and record.ticket == ticket then
            lock.release_lock(format_int(id))
            paths = record.paths
        end
    end
    undo(request.confirm)
    undo(request.request)

    local waiter = get('lock_ticket', ticket)
    if waiter then
        delete('lock_ticket', ticket)
        if waiter.offered then
            lock.release_lock(format_int(waiter.offered))
            paths = waiter.paths
        else
            lock.leave_queue(waiter)
        end
    end
    return {paths = paths}
end)
