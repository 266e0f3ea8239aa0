-- agent/heartbeat: records a heartbeat, and progress if the caller made any. It's the only mutation with no event.
-- request {progress}
-- returns {ttl}

return run_step(function(request)
    local actor = require_actor_without_heartbeat()
    record_actor_heartbeat(actor, request.progress)
    return {ttl = actor.session.ttl}
end)
