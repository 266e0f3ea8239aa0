-- agent/heartbeat: records a heartbeat, and progress if the caller made any.
-- request {progress}
-- returns {ttl}

-- Postpones a process's liveness check if it would come before the next heartbeat.
local function postpone_check(key, session)
    if session.kind == 'process' and session.due < now + math.floor(session.ttl / 3) then
        session = edit('session', key)
        check_heartbeat(session, now)
        put('session', key, session)
        -- The hint may be the old time. This makes the commit look it up again.
        state.next_due = 0
    end
end

return run_step(function(request)
    local actor = require_actor_without_heartbeat()
    record_actor_heartbeat(actor, request.progress)
    postpone_check(actor.id, actor.session)
    return {ttl = actor.session.ttl}
end)
