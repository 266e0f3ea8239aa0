-- workflow/send: sends a message to an unfinished task.
-- request {id, key, blob, trace_context}
-- returns {key, duplicate}

return run_transaction(function(request)
    local by = require_principal()
    local key, record = resolve('task', request.id)

    local used_key = request.key and workflow.letter_key(record.id, request.key)
    if used_key and get('key', used_key) then
        refused_blobs[1] = true
        return {key = key, duplicate = true}
    elseif FINAL_STATUSES[record.status] then
        task.wrong_state(key, record, 'unfinished')
    end

    local mailbox = key_table.get(key_kinds.Mailbox, record.id) or {sent = 0}
    mailbox.sent = mailbox.sent + 1
    if mailbox.sent > limits.TASK_MESSAGES then
        task.wrong_state(key, {status = 'full'}, 'below its limit of ' .. format_int(limits.TASK_MESSAGES) .. ' messages')
    end

    local letter = {blob = request.blob, key = request.key, by = by, at = wall, arrived = now}
    letter.trace_context = request.trace_context
    key_table.put(key_kinds.Letter, workflow.letter_name(record.id, mailbox.sent), letter, limits.NEVER)
    key_table.put(key_kinds.Mailbox, record.id, mailbox, limits.NEVER)
    if used_key then
        put('key', used_key, {key = '', digest = '', expires = limits.NEVER})
    end

    workflow.recheck(key)
    return {key = key, duplicate = false}
end)
