-- workflow/withdraw: cancels the approvals and the subtasks of some of a claimed task's waits.
-- request {id, token, waits}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.id, request.token)
    workflow.record_history(key, record)

    local subtasks = ''
    for _, wait in ipairs(request.waits) do
        local step_key = workflow.step_key(record.id, wait.kind, wait.name)
        local step = edit('step', step_key)
        if wait.kind == 'approval' then
            workflow.cancel_request(step_key)
        elseif wait.kind == 'subtasks' and step then
            subtasks = subtasks .. step.targets
        end

        if step then
            workflow.discard_outcome(record.id, step_key, step)
            step.total = wait.kind == 'receive' and 0 or step.total
            step.blob, step.withdrawn_after = '', wait.after
            put('step', step_key, step)
        else
            -- It was dropped before it could begin, and mustn't begin in a replay either.
            workflow.put_step(key, record.id, step_key, {withdrawn_after = wait.after})
        end
    end

    if subtasks ~= '' then
        local reason = 'cancelled because its parent task ' .. key .. ' stopped waiting for it'
        workflow.cancel_subtasks(key .. '/withdrawn', subtasks, reason)
    end
    return {key = key, status = record.status}
end)
