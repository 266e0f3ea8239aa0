-- lock/confirm: confirms the lock that a waiter was offered, or checks the waiter again.
-- request {ticket}
-- returns granted {..} | free | queued {ticket, tick_in?} | deadlock {cycle} | lapsed {ticket}

-- Rechecks a waiter that has no offer. Its blockers may be gone, or may now be waiting for it.
local function recheck_waiter(ticket, waiter)
    local answer, blockers = lock.try_acquire(ticket, waiter)
    if answer then
        delete('lock_ticket', ticket)
        return answer
    end

    -- A request that has become too complex to search keeps waiting, since it was already accepted.
    local cycle = lock.find_cycle(ticket, waiter)
    if cycle then
        lock.remove_waiter(ticket)
        return {deadlock = {cycle = cycle}}
    end
    return lock.queued_reply(ticket, waiter, blockers)
end

return run_step(function(request)
    local actor = require_actor()
    local waiter = get('lock_ticket', request.ticket)
    if not waiter or waiter.session ~= actor.id then
        return {lapsed = {ticket = request.ticket}}
    end

    if waiter.look == 'free' then
        delete('lock_ticket', request.ticket)
        return 'free'
    end
    if not waiter.offered then
        return recheck_waiter(request.ticket, waiter)
    end

    local key = format_int(waiter.offered)
    local record = edit('lock', key)
    delete('lock_ticket', request.ticket)
    if not record then
        return {lapsed = {ticket = request.ticket}}
    end

    record.offer = nil
    record.deadline = waiter.ttl and now + waiter.ttl
    record.since = wall
    put('lock', key, record)
    return {granted = lock.describe_grant(record, false)}
end)
