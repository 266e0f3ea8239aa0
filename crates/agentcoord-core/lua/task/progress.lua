-- task/progress: reports progress.
-- request {key, token, note, percent}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)

    record.status = 'in_progress'
    record.note = request.note or record.note
    record.percent = request.percent or record.percent

    put('task', key, record)
    return {key = key, status = record.status}
end)
