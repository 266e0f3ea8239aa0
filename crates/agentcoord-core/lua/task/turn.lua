-- task/turn: finishes tasks and claims the next ones. Claims nothing if every outcome was refused. A turn is never
-- withdrawn. Instead, its client repeats it and then releases the claimed tasks.
-- request {ends, claim}
-- returns {ends = {{Ok = {key, status}} | {Err = refusal} ..}, claims = {{key, attempt, token} ..}}
--
-- Each outcome and claim is an array of its fields. Rust reads that as it would a map, and it's much faster to pack.

-- Finishes the tasks. Returns the replies, and whether any of them succeeded.
local function end_tasks(actor, ends)
    local keys = new_list()
    for i = 1, #ends do
        keys[i] = (ends[i].complete or ends[i].fail).key
    end
    prefetch('task', keys)
    -- Looking once saves a search for each claim's locks. A turn takes none.
    task.session_without_locks = ends[2] and not lock.is_used_by(actor) and actor.id

    local answers = new_list()
    local any_ended = false
    local blob_index = 0
    for i, outcome in ipairs(ends) do
        local answer, refusal
        if outcome.complete then
            answer, refusal = task.complete_task(actor, outcome.complete)
        else
            answer, refusal = task.fail_task(actor, outcome.fail)
        end

        -- The call's blobs are the results, in the same order as the completions.
        if outcome.complete and outcome.complete.has_result then
            blob_index = blob_index + 1
            refused_blobs[blob_index] = refusal ~= nil
        end

        any_ended = any_ended or answer ~= nil
        answers[i] = answer and {Ok = answer} or {Err = refusal}
    end
    return answers, any_ended
end

-- Claims the best tasks that match the request's `claim`. A search that's too complex just claims nothing,
-- because a refusal would undo the outcomes that this turn has recorded.
local function claim_best(actor, filter)
    local capabilities = cleanups.capabilities_for(actor, filter.tags)
    local keys = task.choose_tasks(actor, filter.tags, capabilities, filter.most)

    local claims = {}
    for i, key in ipairs(keys or {}) do
        local record = take('task', key)
        task.assign_to_actor(actor, key, record, filter)
        claims[i] = {key, record.attempt, record.token}
    end
    return claims
end

return run_transaction(function(request)
    local actor = require_actor()
    local answers, any_ended = end_tasks(actor, request.ends)
    local may_claim = request.claim and (any_ended or #request.ends == 0)
    return {ends = answers, claims = may_claim and claim_best(actor, request.claim) or {}}
end)
