-- agent/update: reports what the agent is working on.
-- request {status, working_on, busy_for, heard}
-- returns {ttl}

return run_transaction(function(request)
    local actor = require_actor()
    local session = edit('session', actor.id)

    local undelivered = {}
    for i, notice in ipairs(session.news or {}) do
        if i > (request.heard or 0) then
            undelivered[#undelivered + 1] = notice
        end
    end
    session.news = #undelivered > 0 and undelivered or nil

    session.status = request.status or session.status
    session.working_on = request.working_on or session.working_on
    if request.busy_for then
        session.busy_until = request.busy_for > 0 and now + request.busy_for or nil
    end

    put('session', actor.id, session)
    return {ttl = session.ttl}
end)
