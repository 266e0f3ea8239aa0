-- lock/renew: changes or removes a lock's deadline.
-- request {number, ttl}
-- returns {number, token, paths, mode, ticket, deadline_at?, reacquired}

return run_transaction(function(request)
    local record = lock.require_own_lock(require_actor(), request.number)
    record.deadline = request.ttl and now + request.ttl
    put('lock', format_int(request.number), record)
    return lock.describe_grant(record, false)
end)
