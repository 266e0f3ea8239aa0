-- task/claim: claims a specific task or the best match, or waits for one.
-- request {id, tags, lease, fallback, wait, default_attempts}
-- returns claimed {key, attempt, token} | queued {ticket, tick_in?} | nothing {pending} | lapsed {ticket}

local function claim_by_id(request, actor)
    local key, record = resolve('task', request.id)
    local holder = task.holder_name(record)
    if holder then
        refuse({held = {noun = 'task', id = key, holder = holder}})
    end

    local actual = record.status
    if record.is_in_line then
        actual = 'waiting for its turn'
    elseif record.paused_by or (actual == 'pending' and pauses.find(record)) then
        actual = 'paused'
    end
    if actual == 'pending' and task.is_being_cancelled(key) then
        actual = 'cancelled'
    end
    if actual ~= 'pending' then
        refuse({wrong_state = {noun = 'task', id = key, actual = actual, expected = 'pending'}})
    end

    local missing = task.find_missing_capability(actor.session.capabilities or {}, record.requires)
    if missing then
        refuse_policy('not_capable', record.requires[missing])
    end
    task.assign_to_actor(actor, key, record, request)
    return task.claimed_reply(key)
end

-- Claims the best matching task, or else waits for one.
local function claim_next(request, actor)
    local capabilities = cleanups.capabilities_for(actor, request.tags)
    local keys, is_partial = task.choose_tasks(actor, request.tags, capabilities, 1)
    local key = (keys or refuse_policy('too_complex'))[1]
    if key then
        task.assign_to_actor(actor, key, take('task', key), request)
        return task.claimed_reply(key)
    elseif request.wait == 0 then
        return {nothing = {pending = math.max(0, state.counts.pending)}}
    end

    local ticket = ticket_for(request_number)
    -- It mustn't wait while a matching task may be ready. A client asks again if its ticket lapses early.
    if is_partial then
        return {lapsed = {ticket = ticket}}
    end

    local waiter = {
        seq = next_seq(), session = actor.id, agent = actor.session.agent, name = actor.session.name,
        tags = request.tags, capabilities = capabilities, since = wall, lease = request.lease,
        deadline = request.wait and now + request.wait, fallback = request.fallback,
        default_attempts = request.default_attempts,
    }

    put('task_ticket', ticket, waiter)
    return task.queued_reply(ticket, waiter)
end

return run_transaction(function(request)
    local actor = require_actor()
    return request.id and claim_by_id(request, actor) or claim_next(request, actor)
end)
