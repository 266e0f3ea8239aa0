-- lock/confirm: confirms the lock that a waiter was offered, or checks the waiter again.
-- request {ticket}
-- returns granted {..} | free | queued {ticket, tick_in?} | deadlock {cycle} | lapsed {ticket}

return run_transaction(function(request)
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
        return lock.recheck_waiter(request.ticket, lock.MAX_MOVES)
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
