-- workflow/redo: retries a task from one of its calls, and forgets what was saved from there on.
-- request {id, name, keep, blob}
-- returns {key, status}

return run_transaction(function(request)
    local keep = {}
    for _, name in ipairs(request.keep) do
        keep[name] = true
    end

    local reply, id = workflow.start_over(request.id, keep)
    -- Without `ended_by`, the retry would reopen the last call that's left.
    key_table.put(key_kinds.CallLog, id, {blob = request.blob, ended_by = {request.name}}, limits.NEVER)
    return reply
end)
