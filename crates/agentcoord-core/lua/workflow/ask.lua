-- workflow/ask: requests an approval for a claimed task, and saves it as a step.
-- request {key, token, approval, step}
-- returns {key, status, duplicate}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    workflow.record_history(key, record)
    local requested_by = require_principal()
    local new = request.approval

    local name = request.step or new.action_type
    local step_key = workflow.step_key(record.id, 'approval', name)
    workflow.cancel_request(step_key)
    workflow.delete_wait(workflow.step_key(key, 'approval', name))
    workflow.follow_targets(key, record, 'approval', name)

    new.key = nil
    local reply = approval.insert(new, requested_by, key, request.step)
    workflow.put_step(key, record.id, step_key, {targets = reply.key .. ','})
    return reply
end)
