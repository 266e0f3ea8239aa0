-- workflow/save_many: saves several steps. If one is refused, the others still go ahead.
-- request {steps}
-- returns {{Ok = {until, wall_until}} | {Err = refusal} ..}

return run_transaction(function(request)
    local actor = require_actor()
    local answers = {}
    local blob_index = 0
    for i, step in ipairs(request.steps) do
        local saved, refusal = workflow.save_step(actor, step)
        answers[i] = saved and {Ok = saved} or {Err = refusal}

        -- The call's blobs are the values, in the same order as the steps.
        if step.blob then
            blob_index = blob_index + 1
            refused_blobs[blob_index] = refusal ~= nil
        end
    end
    return answers
end)
