-- workflow/redo: retries a task from one of its calls, and forgets what was saved from there on.
-- request {id, name, keep, blob}
-- returns {key, status}

return run_transaction(function(request)
    local earlier = key_table.get(key_kinds.CallLog, request.id)
    local reply, id = workflow.start_over(request.id, request.keep)
    -- Without `ended_by`, the retry would reopen the last call that's left.
    local log = {blob = request.blob, ended_by = {request.name}, has_stream = earlier and earlier.has_stream or false}
    key_table.put(key_kinds.CallLog, id, log, limits.NEVER)
    return reply
end)
