-- lock/confirm: confirms the lock that a waiter was offered, or checks the waiter again.
-- op {ticket}
-- returns granted {..} | free | queued {ticket, tick_in?} | deadlock {cycle} | lapsed {ticket}

-- Rechecks a waiter that has no offer. Its blockers may be gone, or may now be waiting for it.
local function recheck(ticket, waiter)
    local answer, in_the_way = lock.try_lock(ticket, waiter)
    if answer then
        delete('lock_ticket', ticket)
        return answer
    end
    -- A request that has become too complex to search keeps waiting, since it was already accepted.
    local cycle = lock.find_cycle(ticket, waiter)
    if cycle then
        lock.drop_ticket(ticket)
        return {deadlock = {cycle = cycle}}
    end
    return lock.queued(ticket, waiter, in_the_way)
end

return step(function(op)
    local actor = acting()
    local waiter = get('lock_ticket', op.ticket)
    if not waiter or waiter.session ~= actor.id then
        return {lapsed = {ticket = op.ticket}}
    end
    if waiter.look == 'free' then
        delete('lock_ticket', op.ticket)
        return 'free'
    end
    if not waiter.offered then
        return recheck(op.ticket, waiter)
    end
    local key = text(waiter.offered)
    local record = edit('lock', key)
    delete('lock_ticket', op.ticket)
    if not record then
        return {lapsed = {ticket = op.ticket}}
    end
    record.offer = nil
    record.deadline = waiter.ttl and now + waiter.ttl
    record.since = wall
    put('lock', key, record)
    return {granted = lock.granted(record, false)}
end)
