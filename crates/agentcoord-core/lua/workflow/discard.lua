-- workflow/discard: deletes some of the steps that a retry has made a claimed task forget.
-- request {id, token, steps}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.id, request.token)
    for _, step in ipairs(request.steps) do
        workflow.delete_step(record.id, record.id .. '/' .. step)
    end
    return {key = key, status = record.status}
end)
