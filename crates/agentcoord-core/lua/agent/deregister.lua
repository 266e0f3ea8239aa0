-- agent/deregister: ends the acting session, releasing its locks, requeuing its tasks and cancelling its waits.
-- request {reason}
-- returns {settled}

return run_transaction(function(request)
    local actor = require_actor()
    if not request.reason then
        workers.retire(actor.id, actor.session)
    end
    return {settled = agent.end_session(actor.id, request.reason or 'deregistered')}
end)
