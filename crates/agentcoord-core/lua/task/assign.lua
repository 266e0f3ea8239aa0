-- task/assign: lets a person take a task from its holder, and reassign it or return it to the queue.
-- op {key, to, fallback}
-- returns {key, status}

return step(function(op)
    if ACTOR ~= 'human' then
        forbid('humans_only')
    end
    local person = 'human:' .. ACTOR_NAME
    local key, record = resolve('task', op.key)
    -- A pending task is in the queue already.
    local may = record.status == 'claimed' or record.status == 'in_progress'
    if not may and (record.status ~= 'pending' or not op.to) then
        task.wrong_state(key, record, (op.to and 'pending, ' or '') .. 'claimed or in_progress')
    end
    local to = op.to and require_session(op.to)
    local is_offer = record.offer ~= nil
    if op.to and record.session == op.to and not is_offer then
        refuse({held = {noun = 'task', id = key, holder = task.holder(record) or ''}})
    end
    if record.session then
        task.tell(record.ticket, is_offer)
        if not is_offer then
            lock.notify(record.session, person .. ' has taken the task ' .. key .. ' from you: ' .. record.title)
        end
        task.free(key, record)
        record.attempt = math.max(0, record.attempt - 1)
    end
    if not to then
        task.ready(key, record)
        return {key = key, status = 'pending'}
    end
    task.take(record, op.to, to.agent, to.name, ticket_of(request))
    local lease = record.lease or op.fallback
    record.deadline = lease and now + lease
    put('task', key, record)
    lock.notify(op.to, person .. ' has given you the task ' .. key .. ': ' .. record.title)
    return {key = key, status = 'claimed'}
end)
