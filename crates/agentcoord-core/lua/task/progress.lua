-- task/progress: reports progress.
-- request {key, token, note, percent}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)

    record.status = 'in_progress'
    if request.note then
        task.set_note(record, nil)
        record.progress = request.note
    end
    record.percent = request.percent or record.percent

    put('task', key, record)
    return {key = key, status = record.status}
end)
