-- workflow/save: saves the result of a step, or the start or the outcome of a wait.
-- request {id, token, kind, name, timeout, total, blob, took, is_late, identity, topic}
-- returns {until, wall_until}

return run_transaction(function(request)
    local saved, refusal = workflow.save_step(require_actor(), request)
    return saved or refuse(refusal)
end)
