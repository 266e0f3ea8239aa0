-- agent/leave: snoozes an agent, so that no progress is expected from it for a while.
-- request {agent, time}
-- returns {ttl}

return run_transaction(function(request)
    if ACTOR ~= 'human' then
        refuse_policy('humans_only')
    end

    local key, record = resolve('agent', request.agent)
    local session = live_session(record.session) and get('session', record.session)
    if not session then
        refuse({wrong_state = {noun = 'agent', id = key, actual = 'gone', expected = 'live'}})
    end

    put_key_record(key_kinds.AgentSnooze.prefix .. key, key, '', request.time)
    return {ttl = session.ttl}
end)
