-- lock/release: releases a lock, or some of its paths, and unblocks waiters.
-- request {number, paths}
-- returns {paths}

-- Looks up an automatic lock by ID, whoever holds it. Only the holding session may act on an explicit lock.
local function require_automatic_lock(id)
    local record = edit('lock', format_int(id))
    if not record then
        refuse({stale = {noun = 'lock', id = format_int(id)}})
    end
    if not record.checkout then
        refuse_policy('no_session')
    end
    return record
end

return run_transaction(function(request)
    local record = ACTOR == 'system' and require_automatic_lock(request.number)
        or lock.require_own_lock(require_actor(), request.number)

    return {paths = lock.remove_paths(format_int(request.number), record, function(path)
        return #request.paths == 0 or contains(request.paths, path)
    end)}
end)
