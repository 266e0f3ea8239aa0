-- task/extend: changes a claim's deadline.
-- op {key, token, lease}
-- returns {key, status}

return step(function(op)
    local key, record = task.owned(op.key, op.token)
    record.deadline = now + op.lease
    put('task', key, record)
    return {key = key, status = record.status}
end)
