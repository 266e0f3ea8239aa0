-- approval/cancel: cancels a pending approval. Only its requester may do that.
-- request {approval}
-- returns {key, status, duplicate}

return run_transaction(function(request)
    local by = require_principal()
    local key, record = resolve('approval', request.approval)

    approval.require_pending(key, record)
    if record.requested_by ~= by then
        refuse({stale = {noun = 'approval', id = key, owner = record.requested_by}})
    end

    approval.decide(key, record, 'cancelled')
    put('approval', key, record)
    return approval.status_reply(key, record)
end)
