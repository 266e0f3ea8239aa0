-- agent/deregister: ends the acting session, releasing its locks, requeuing its tasks and cancelling its waits.
-- request {reason}
-- returns {settled}

return run_step(function(request)
    local actor = require_actor()
    workers.retire(actor.id, actor.session)
    return {settled = agent.end_session(actor.id, request.reason or 'deregistered')}
end)
