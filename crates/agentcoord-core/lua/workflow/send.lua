-- workflow/send: sends a message to an unfinished task.
-- request {id, key, blob, trace_context}
-- returns {key, duplicate}

return run_transaction(function(request)
    local by = require_principal()
    local key, record = resolve('task', request.id)

    if request.key and list_keys(1, 'letter', record.id, request.key)[1] then
        refused_blobs[1] = true
        return {key = key, duplicate = true}
    elseif FINAL_STATUSES[record.status] then
        task.wrong_state(key, record, 'unfinished')
    end

    record.messages_sent = (record.messages_sent or 0) + 1
    if record.messages_sent > limits.TASK_MESSAGES then
        task.wrong_state(key, {status = 'full'}, 'below its limit of ' .. format_int(limits.TASK_MESSAGES) .. ' messages')
    end

    local letter = {blob = request.blob, key = request.key, by = by, at = wall, arrived = now}
    letter.trace_context = request.trace_context
    put('letter', workflow.letter_name(record.id, record.messages_sent), letter)
    put('task', key, record)

    workflow.recheck(key)
    return {key = key, duplicate = false}
end)
