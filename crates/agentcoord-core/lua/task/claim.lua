-- task/claim: claims a specific task or the best match, or waits for one.
-- op {id, tags, lease, fallback, wait}
-- returns claimed {key, attempt, token} | queued {ticket, tick_in?} | nothing {pending}

local function claim_named(op, actor)
    local key, record = resolve('task', op.id)
    local holder = task.holder(record)
    if holder then
        refuse({held = {noun = 'task', id = key, holder = holder}})
    end
    if record.status ~= 'pending' then
        refuse({wrong_state = {noun = 'task', id = key, actual = record.status, expected = 'pending'}})
    end
    local lacking = task.lacking(actor.session.capabilities or {}, record.requires)
    if lacking then
        forbid('not_capable', record.requires[lacking])
    end
    return {claimed = task.assign(actor, key, record, op)}
end

-- Claims the best matching task, or else waits for one.
local function claim_next(op, actor)
    local capabilities = actor.session.capabilities or {}
    local key = (task.choose(actor, op.tags, capabilities, 1) or forbid('too_complex'))[1]
    if key then
        return {claimed = task.assign(actor, key, edit('task', key), op)}
    elseif op.wait == 0 then
        return {nothing = {pending = math.max(0, state.counts.pending)}}
    end
    local ticket = ticket_of(request)
    local waiter = {
        seq = next_seq(), session = actor.id, agent = actor.session.agent, name = actor.session.name, tags = op.tags,
        capabilities = capabilities, since = wall, lease = op.lease, deadline = op.wait and now + op.wait,
        fallback = op.fallback,
    }
    put('task_ticket', ticket, waiter)
    return task.queued(ticket, waiter)
end

return step(function(op)
    local actor = acting()
    return op.id and claim_named(op, actor) or claim_next(op, actor)
end)
