-- agent/leave: snoozes an agent, so that no progress is expected from it for a while.
-- op {agent, time}
-- returns {ttl}

return step(function(op)
    if ACTOR ~= 'human' then
        forbid('humans_only')
    end
    local key, record = resolve('agent', op.agent)
    local session = live_session(record.session) and edit('session', record.session)
    if not session then
        refuse({wrong_state = {noun = 'agent', id = key, actual = 'gone', expected = 'live'}})
    end

    remember_key('leave/' .. key, key, '', op.time)
    session.busy_until = now + op.time
    put('session', record.session, session)
    return {ttl = session.ttl}
end)
