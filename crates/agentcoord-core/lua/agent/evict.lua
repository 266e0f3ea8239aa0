-- agent/evict: ends sessions from the outside, either at a person's request or because their process has exited.
-- request {session, agent, reason, audit}
-- returns {agent, sessions, settled}

local function refuse_not_live(noun, id)
    refuse({wrong_state = {noun = noun, id = id, actual = 'gone', expected = 'live'}})
end

local function resolve_session(id)
    local session = get('session', id)
    if not session then
        refuse({not_found = {noun = 'session', id = id}})
    end
    if session.ended_at then
        refuse_not_live('session', id)
    end
    return session.agent, {id}
end

-- Returns an agent's live sessions and their descendants.
local function resolve_agent_sessions(id)
    local key = resolve('agent', id)
    local sessions = {}
    for _, entry in ipairs(scan_under(limits.WORK_PER_STEP, 'live', key)) do
        local from, to = owner.and_descendants('tree', owner.path(entry[3], get('session', entry[3])))
        for _, descendant in ipairs(scan(from, to, limits.WORK_PER_STEP - #sessions)) do
            if not contains(sessions, descendant[3]) then
                sessions[#sessions + 1] = descendant[3]
            end
        end
    end

    if #sessions == 0 then
        refuse_not_live('agent', key)
    end
    return key, sessions
end

return run_transaction(function(request)
    local reason = request.reason
    if ACTOR == 'session' then
        refuse_policy('humans_only')
    elseif ACTOR == 'human' then
        reason = 'evicted by human:' .. ACTOR_NAME .. ': ' .. reason
    end

    local key, sessions
    if request.session then
        key, sessions = resolve_session(request.session)
    else
        key, sessions = resolve_agent_sessions(request.agent)
    end

    local released = 0
    for _, id in ipairs(sessions) do
        agent.mark_ended(id, reason, ACTOR == 'human' or nil)
        -- Clean up the first sessions now, as far as the transaction's budget allows. The rest become due immediately.
        if released < limits.WORK_PER_STEP then
            released = released + agent.release_holdings(id)
        end
    end

    audit.append_entry(request.audit)
    return {agent = key, sessions = #sessions, settled = released}
end)
