-- task/turn: finishes tasks and claims the next ones. Claims nothing if every outcome was refused. A turn is never
-- withdrawn. Instead, its client repeats it and then releases the claimed tasks.
-- op {ends, claim}
-- returns {ends = {{Ok = {key, status}} | {Err = refusal} ..}, claims = {{key, attempt, token} ..}}

-- Finishes the tasks. Returns the replies, and whether any of them succeeded.
local function end_all(actor, ends)
    local answers, any_ended, blobs = {}, false, 0
    for at, one in ipairs(ends) do
        local answer, refusal
        if one.complete then
            answer, refusal = task.complete(actor, one.complete)
        else
            answer, refusal = task.fail(actor, one.fail)
        end
        -- The call's blobs are the results, in the same order as the completions.
        if one.complete and one.complete.has_result then
            blobs = blobs + 1
            refused_blobs[blobs] = refusal ~= nil
        end
        any_ended = any_ended or answer ~= nil
        answers[at] = answer and {Ok = answer} or {Err = refusal}
    end
    return answers, any_ended
end

-- Claims the best tasks that match a wish {tags, lease, most}. A search that's too complex just claims nothing, because
-- a refusal would undo the outcomes that this turn has recorded.
local function claim_best(actor, wish)
    local claims = {}
    for at, key in ipairs(task.choose(actor, wish.tags, actor.session.capabilities or {}, wish.most) or {}) do
        claims[at] = task.assign(actor, key, edit('task', key), wish)
    end
    return claims
end

return step(function(op)
    local actor = acting()
    local answers, any_ended = end_all(actor, op.ends)
    local may_claim = op.claim and (any_ended or #op.ends == 0)
    return {ends = answers, claims = may_claim and claim_best(actor, op.claim) or {}}
end)
