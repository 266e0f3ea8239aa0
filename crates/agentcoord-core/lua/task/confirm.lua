-- task/confirm: confirms the claim of the task that a wake-up announced.
-- request {ticket}
-- returns claimed {..} | queued {ticket, tick_in?} | lapsed {ticket}

return run_transaction(function(request)
    -- Asking again isn't progress, but getting a task is.
    local actor = require_actor_without_heartbeat()
    record_actor_heartbeat(actor, false)
    local ticket = request.ticket
    local waiter = edit('task_ticket', ticket)
    if not waiter or waiter.session ~= actor.id then
        return {lapsed = {ticket = ticket}}
    end
    if is_queued(waiter) then
        return task.queued_reply(ticket, waiter)
    end

    local key = waiter.offered
    local record = key and edit('task', key)
    if not record or record.ticket ~= ticket then
        -- The offered task has gone elsewhere. Tasks that became ready meanwhile were not offered to this claim.
        local keys, is_partial = task.choose_tasks(actor, waiter.tags, waiter.capabilities, 1)
        if is_partial then
            task.remove_waiter(ticket)
            return {lapsed = {ticket = ticket}}
        end

        key = (keys or refuse_policy('too_complex'))[1]
        if not key then
            waiter.offered = nil
            waiter.away = nil
            put('task_ticket', ticket, waiter)
            return task.queued_reply(ticket, waiter)
        end
        record = edit('task', key)
        task.begin_claim(record, waiter.session, waiter.agent, waiter.name, ticket)
    elseif task.is_being_cancelled(key) then
        task.remove_waiter(ticket)
        task.return_to_queue(key, ticket)
        return {lapsed = {ticket = ticket}}
    end

    record_heartbeat(actor.id, true)
    delete('task_ticket', ticket)
    record.offer = nil
    record.claimed_at = wall
    task.store_claim(key, record, waiter)
    return task.claimed_reply(key)
end)
