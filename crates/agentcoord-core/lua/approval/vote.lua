-- approval/vote: records a person's vote, and decides the approval once there are enough votes.
-- op {approval, verdict, digest, note, signature, audit}
-- returns {key, status, duplicate}

-- Adds a vote. Returns all votes, and how many of them have the same verdict.
local function with_vote(votes, vote)
    local list, agreeing = {}, 1
    for at, other in ipairs(votes) do
        list[at] = other
        if other.verdict == vote.verdict then
            agreeing = agreeing + 1
        end
    end
    list[#list + 1] = vote
    return list, agreeing
end

-- Returns whether a list names a person, directly or in a field.
local function names(list, person, field)
    for _, item in ipairs(list) do
        if approval.same_name(field and item[field] or item, person) then
            return true
        end
    end
    return false
end

return step(function(op)
    if ACTOR ~= 'human' then
        forbid('humans_only')
    end
    local by = 'human:' .. ACTOR_NAME
    local key, record = resolve('approval', op.approval)
    if approval.same_name(record.requested_by, by) then
        forbid('own_request')
    end
    if record.status == 'pending' and names(record.votes, by, 'by') then
        forbid('already_voted')
    end
    approval.pending(key, record)
    if #record.eligible > 0 and not names(record.eligible, ACTOR_NAME) then
        forbid('not_eligible')
    end
    if record.signed and not op.signature then
        forbid('unsigned')
    end
    if op.digest and op.digest ~= record.digest then
        forbid('digest_mismatch')
    end
    local vote = {by = by, verdict = op.verdict, note = op.note, at = wall, signature = op.signature}
    local agreeing
    record.votes, agreeing = with_vote(record.votes, vote)
    if op.verdict == 'reject' and agreeing >= record.rejections then
        approval.decide(key, record, 'rejected')
    elseif op.verdict == 'approve' and agreeing >= record.quorum then
        approval.decide(key, record, 'approved')
    end
    put('approval', key, record)
    audit.record(op.audit)
    return approval.answer(key, record)
end)
