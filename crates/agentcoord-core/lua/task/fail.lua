-- task/fail: reports a failed attempt. The task is retried after a delay if it has attempts left and a retry may help.
-- request {key, token, reason, retry, chance, audit, is_refusal, min_delay}
-- returns {key, status}

return run_transaction(function(request)
    local answer, refusal = task.fail_task(require_actor(), request)
    return answer or refuse(refusal)
end)
