-- approval/request: asks people to approve an action. Reusing a key attaches to the existing approval.
-- request {id, action_type, description, quorum, rejections, eligible, signed, expires_in, key, digest, has_payload,
--     has_diff, question, has_schema}
-- returns {key, status, duplicate}

return run_transaction(function(request)
    local requested_by = require_principal()
    local idempotency_key = request.key and key_kinds.ApprovalKey.prefix .. request.key
    local existing = check_idempotency_key(idempotency_key, request.digest)
    if existing then
        local record = get('approval', existing.key)
        return {key = existing.key, status = record and record.status or 'expired', duplicate = true}
    end

    local reply = approval.insert(request, requested_by)
    put_key_record(idempotency_key, reply.key, request.digest, math.max(limits.KEY_TTL, request.expires_in))
    return reply
end)
