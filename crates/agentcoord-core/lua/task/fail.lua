-- task/fail: reports a failed attempt. The task is retried after a delay if it has attempts left and a retry may help.
-- op {key, token, reason, retry, chance, audit}
-- returns {key, status}

return step(function(op)
    local answer, refusal = task.fail(acting(), op)
    return answer or refuse(refusal)
end)
