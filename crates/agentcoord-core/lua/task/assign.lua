-- task/assign: lets a person take a task from its holder, and reassign it or return it to the queue.
-- request {key, to, fallback}
-- returns {key, status}

return run_transaction(function(request)
    if ACTOR ~= 'human' then
        refuse_policy('humans_only')
    end
    local person = 'human:' .. ACTOR_NAME
    local key, record = resolve('task', request.key)

    -- A pending task is in the queue already.
    local is_claimed = record.status == 'claimed' or record.status == 'in_progress'
    if not is_claimed and (record.status ~= 'pending' or not request.to) then
        task.wrong_state(key, record, (request.to and 'pending, ' or '') .. 'claimed or in_progress')
    end

    local to = request.to and require_session(request.to)
    local is_offer = record.offer ~= nil
    if request.to and record.session == request.to and not is_offer then
        refuse({held = {noun = 'task', id = key, holder = task.holder_name(record) or ''}})
    end

    if record.session then
        task.notify_claim(record.ticket, is_offer)
        if not is_offer then
            lock.notify_session(
                record.session, person .. ' has taken the task ' .. key .. ' from you: ' .. record.title
            )
        end
        task.end_claim(key, record)
        record.attempt = math.max(0, record.attempt - 1)
    end

    if not to then
        return {key = key, status = task.make_ready(key, record)}
    end

    task.begin_claim(record, request.to, to.agent, to.name, ticket_for(request_number))
    local lease = record.lease or request.fallback
    record.deadline = lease and now + lease
    put('task', key, record)

    lock.notify_session(request.to, person .. ' has given you the task ' .. key .. ': ' .. record.title)
    return {key = key, status = 'claimed'}
end)
