-- workflow/state: replaces the state of a claimed task.
-- request {id, token, blob}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.id, request.token)
    if record.state_id ~= request.blob then
        workflow.delete_state(record)
    end
    record.state_id, record.status = request.blob, 'in_progress'
    put('task', key, record)
    return {key = key, status = record.status}
end)
