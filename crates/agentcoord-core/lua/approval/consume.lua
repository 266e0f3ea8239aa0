-- approval/consume: returns the verdict, and uses up a granted approval. The caller must be its requester or know its
-- key or its task.
-- request {approval, key, task}
-- returns {key, status, consumed, requested_by, digest, expires_at, votes}

return run_transaction(function(request)
    local by = require_principal()
    local key, record = resolve('approval', request.approval)
    local has_proof = (request.key and request.key == record.key) or (request.task and request.task == record.parent)
    if record.requested_by ~= by and not has_proof then
        refuse_policy('not_requester')
    end

    if approval.is_overdue(record) then
        approval.decide(key, record, 'expired')
        put('approval', key, record)
    end

    local consumed = record.status == 'approved' and not record.consumed_at
    if consumed then
        record.consumed_at = wall
        put('approval', key, record)
    end

    return {
        key = key, status = record.status, consumed = consumed, requested_by = record.requested_by,
        digest = record.digest, expires_at = record.expires_at, votes = record.votes,
    }
end)
