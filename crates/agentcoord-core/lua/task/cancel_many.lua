-- task/cancel_many: cancels the unfinished tasks in a list. None of them starts from now on.
-- request {keys, reason}
-- returns {count}

return run_transaction(function(request)
    local by = require_principal()
    local list_key = key_kinds.Cancellation.prefix .. task.SELECTION_FOLDER .. '/' .. pad(next_seq())

    task.cancel_list(list_key, table.concat(request.keys, ',') .. ',', task.describe_cancellation(by, request.reason))
    return {count = #request.keys}
end)
