-- approval/vote: records a person's vote, and decides the approval once there are enough votes.
-- request {approval, verdict, digest, note, signature, audit, reply}
-- returns {key, status, duplicate}

-- Adds a vote. Returns all votes, and how many of them have the same verdict.
local function add_vote(votes, vote)
    local list = {}
    local agreeing = 1
    for i, other in ipairs(votes) do
        list[i] = other
        if other.verdict == vote.verdict then
            agreeing = agreeing + 1
        end
    end
    list[#list + 1] = vote
    return list, agreeing
end

-- Returns whether a list names a person, directly or in a field.
local function has_name(list, person, field)
    for _, item in ipairs(list) do
        if approval.same_name(field and item[field] or item, person) then
            return true
        end
    end
    return false
end

return run_transaction(function(request)
    if ACTOR ~= 'human' then
        refuse_policy('humans_only')
    end

    local by = 'human:' .. ACTOR_NAME
    local key, record = resolve('approval', request.approval)
    if approval.same_name(record.requested_by, by) then
        refuse_policy('own_request')
    end
    if record.status == 'pending' and has_name(record.votes, by, 'by') then
        refuse_policy('already_voted')
    end

    approval.require_pending(key, record)
    if #record.eligible > 0 and not has_name(record.eligible, ACTOR_NAME) then
        refuse_policy('not_eligible')
    end
    if record.signed and not request.signature then
        refuse_policy('unsigned')
    end
    local reply = request.reply
    local is_stray_reply = reply and (not record.question or reply.id ~= record.id)
    if (request.digest and request.digest ~= record.digest) or is_stray_reply then
        refuse_policy('digest_mismatch')
    end

    local vote = {by = by, verdict = request.verdict, note = request.note, at = wall, signature = request.signature}
    vote.reply_digest, record.has_reply = reply and reply.digest, reply and true
    local agreeing
    record.votes, agreeing = add_vote(record.votes, vote)
    if request.verdict == 'reject' and agreeing >= record.rejections then
        approval.decide(key, record, 'rejected')
    elseif request.verdict == 'approve' and agreeing >= record.quorum then
        approval.decide(key, record, 'approved')
    end

    put('approval', key, record)
    audit.append_entry(request.audit)
    return approval.status_reply(key, record)
end)
