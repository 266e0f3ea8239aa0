-- task/complete: completes a task. `id` names the result and must be the task's.
-- request {key, id, token, has_result, is_result_lost}
-- returns {key, status}

return run_transaction(function(request)
    local answer, refusal = task.complete_task(require_actor(), request)
    return answer or refuse(refusal)
end)
