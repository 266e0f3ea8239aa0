-- task/resume: ends a pause, and returns its tasks to their places in the queue.
-- request {tag}
-- returns {has_changed, has_more}

return run_transaction(function(request)
    require_principal()
    local has_changed = key_table.delete_if_stored(key_kinds.Pause.prefix .. pauses.name(request.tag))
    pauses.forget_check()
    return {has_changed = has_changed, has_more = pauses.sweep_tag(request.tag)}
end)
