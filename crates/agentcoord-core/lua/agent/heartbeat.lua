-- agent/heartbeat: records a heartbeat, and progress if the caller made any. It's the only mutation with no event.
-- op {progress}
-- returns {ttl}

return step(function(op)
    local actor = live_actor()
    pulse_actor(actor, op.progress)
    return {ttl = actor.session.ttl}
end)
