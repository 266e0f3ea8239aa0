-- agent/update: reports what the agent is working on.
-- op {status, working_on, busy_for, heard}
-- returns {ttl}

return step(function(op)
    local actor = acting()
    local session = edit('session', actor.id)
    local news = {}
    for at, line in ipairs(session.news or {}) do
        if at > (op.heard or 0) then
            news[#news + 1] = line
        end
    end
    session.news = #news > 0 and news or nil
    session.status = op.status or session.status
    session.working_on = op.working_on or session.working_on
    if op.busy_for then
        session.busy_until = op.busy_for > 0 and now + op.busy_for or nil
    end
    put('session', actor.id, session)
    return {ttl = session.ttl}
end)
