-- approval/request: asks people to approve an action. Reusing a key attaches to the existing approval.
-- request {id, action_type, description, quorum, rejections, eligible, signed, expires_in, key, digest, has_payload,
--     has_diff}
-- returns {key, status, duplicate}

return run_step(function(request)
    local requested_by = require_principal()
    local idempotency_key = request.key and 'approval/' .. request.key
    local existing = check_idempotency_key(idempotency_key, request.digest)
    if existing then
        local record = get('approval', existing.key)
        return {key = existing.key, status = record and record.status or 'expired', duplicate = true}
    end

    local key = allocate_key('approval', request.id)
    local record = {
        id = request.id, seq = next_seq(), action_type = request.action_type, description = request.description,
        digest = request.digest, status = 'pending', requested_by = requested_by, requested_at = wall,
        expires_at = wall + request.expires_in, deadline = now + request.expires_in, quorum = request.quorum,
        rejections = request.rejections, eligible = request.eligible, votes = {}, key = request.key,
        has_payload = request.has_payload or nil, has_diff = request.has_diff or nil, signed = request.signed or nil,
    }
    if ACTOR == 'session' then
        record.session = ACTOR_NAME
    end

    put('approval', key, record)
    put_key_record(idempotency_key, key, request.digest, math.max(KEY_TTL, request.expires_in))
    return approval.status_reply(key, record)
end)
