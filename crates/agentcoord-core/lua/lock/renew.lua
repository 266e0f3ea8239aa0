-- lock/renew: changes or removes a lock's deadline.
-- op {number, ttl}
-- returns {number, token, paths, mode, ticket, deadline_at?, reacquired}

return step(function(op)
    local record = lock.owned(acting(), op.number)
    record.deadline = op.ttl and now + op.ttl
    put('lock', text(op.number), record)
    return lock.granted(record, false)
end)
