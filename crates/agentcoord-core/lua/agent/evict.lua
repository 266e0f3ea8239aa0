-- agent/evict: ends sessions from the outside, either at a person's request or because their process has exited.
-- op {session, agent, reason, audit}
-- returns {agent, sessions, settled}

local function gone(noun, id)
    refuse({wrong_state = {noun = noun, id = id, actual = 'gone', expected = 'live'}})
end

local function one_session(id)
    local session = get('session', id)
    if not session then
        refuse({not_found = {noun = 'session', id = id}})
    end
    if session.ended_at then
        gone('session', id)
    end
    return session.agent, {id}
end

-- Returns an agent's live sessions and their descendants.
local function all_sessions(typed)
    local key = resolve('agent', typed)
    local sessions = {}
    for _, entry in ipairs(scan_under(WORK_PER_STEP, 'live', key)) do
        local from, to = owner.below('tree', owner.path(entry[3], get('session', entry[3])))
        for _, below in ipairs(scan(from, to, WORK_PER_STEP - #sessions)) do
            if not contains(sessions, below[3]) then
                sessions[#sessions + 1] = below[3]
            end
        end
    end
    if #sessions == 0 then
        gone('agent', key)
    end
    return key, sessions
end

return step(function(op)
    local reason = op.reason
    if ACTOR == 'session' then
        forbid('humans_only')
    elseif ACTOR == 'human' then
        reason = 'evicted by human:' .. ACTOR_NAME .. ': ' .. reason
    end
    local key, sessions
    if op.session then
        key, sessions = one_session(op.session)
    else
        key, sessions = all_sessions(op.agent)
    end
    local passed_on = 0
    for _, id in ipairs(sessions) do
        agent.finish(id, reason, ACTOR == 'human' or nil)
        -- Clean up the first sessions now, as far as the step's budget allows. The rest become due immediately.
        if passed_on < WORK_PER_STEP then
            passed_on = passed_on + agent.settle(id)
        end
    end
    audit.record(op.audit)
    return {agent = key, sessions = #sessions, settled = passed_on}
end)
