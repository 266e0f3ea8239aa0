-- agent/deregister: ends the acting session, releasing its locks, requeuing its tasks and cancelling its waits.
-- op {reason}
-- returns {settled}

return step(function(op)
    local actor = acting()
    return {settled = agent.close(actor.id, op.reason or 'deregistered')}
end)
