-- task/delegate: moves a claim to another session, which holds it on the agent's behalf.
-- request {key, token, to, lease, note, task_reason}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    require_session(request.to)

    lock.release_claim_locks(record.session, key, record.token)
    record.session = request.to
    record.deadline = request.lease and now + request.lease
    task.set_note(record, request.note, request.task_reason)

    put('task', key, record)
    return {key = key, status = record.status}
end)
