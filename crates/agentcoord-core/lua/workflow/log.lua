-- workflow/log: replaces the call log of a claimed task.
-- request {id, token, log}
-- returns {key, status}

return run_transaction(function(request)
    local key, record = task.require_claim(request.id, request.token)

    local earlier = key_table.get(key_kinds.CallLog, record.id)
    if earlier then
        -- A write that the handler has cancelled may arrive after the next one.
        if earlier.revision >= request.log.revision or earlier.blob == request.log.blob then
            refuse_policy('key_reused', key_kinds.CallLog.prefix .. key)
        end
        delete_blob('task', record.id, earlier.blob)
    end
    workflow.record_history(key, record)
    key_table.put(key_kinds.CallLog, record.id, request.log, limits.NEVER)
    return {key = key, status = record.status}
end)
