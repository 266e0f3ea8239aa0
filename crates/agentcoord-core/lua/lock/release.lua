-- lock/release: releases a lock, or some of its paths, and unblocks waiters.
-- op {number, paths}
-- returns {paths}

-- Looks up an automatic lock by ID, whoever holds it. Only the holding session may act on an explicit lock.
local function automatic(id)
    local record = edit('lock', text(id))
    if not record then
        refuse({stale = {noun = 'lock', id = text(id)}})
    end
    if not record.checkout then
        forbid('no_session')
    end
    return record
end

return step(function(op)
    local record = ACTOR == 'system' and automatic(op.number) or lock.owned(acting(), op.number)
    return {paths = lock.take_away(text(op.number), record, function(path)
        return #op.paths == 0 or contains(op.paths, path)
    end)}
end)
