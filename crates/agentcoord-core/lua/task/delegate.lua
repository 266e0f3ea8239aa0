-- task/delegate: moves a claim to another session, which holds it on the agent's behalf.
-- op {key, token, to, lease, note}
-- returns {key, status}

return step(function(op)
    local key, record = task.owned(op.key, op.token)
    require_session(op.to)

    lock.end_claim(record.session, key, record.token)
    record.session = op.to
    record.deadline = op.lease and now + op.lease
    record.note = op.note

    put('task', key, record)
    return {key = key, status = record.status}
end)
