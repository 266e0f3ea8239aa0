-- task/pause: keeps the tasks with a tag from starting. The empty tag stands for all of them.
-- request {tag, reason}
-- returns {has_changed, has_more}

return run_transaction(function(request)
    local by = require_principal()
    local name = pauses.name(request.tag)
    local earlier = key_table.get(key_kinds.Pause, name)

    if not earlier or request.reason then
        local pause = {tag = request.tag, by = by, reason = request.reason, since = earlier and earlier.since or wall}
        key_table.put(key_kinds.Pause, name, pause, limits.NEVER)
        pauses.forget_check()
    end
    return {has_changed = not earlier, has_more = pauses.sweep_tag(request.tag)}
end)
