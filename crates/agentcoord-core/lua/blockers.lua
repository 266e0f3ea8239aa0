-- blockers: what blocks a lock request. Mirrors src/machine/lock/blockers.rs.

-- Queries about the locks held by an owner and its ancestors.
local above = {}

function above.of(path)
    return {owner = path}
end

-- Returns the owners that hold anything, root first, and whether any of their locks may be shared. Loaded on first use.
function above.holding(owners)
    if not owners.held then
        owners.held = {}
        for _, path in ipairs(owner.lineage(owners.owner)) do
            local entries = scan_under(lock.PAGE, 'held', path)
            local shares = #entries == lock.PAGE
            for _, entry in ipairs(entries) do
                shares = shares or entry[4] == HOLDING.shared
            end
            if #entries > 0 then
                owners.held[#owners.held + 1] = {owner = path, shares = shares}
            end
        end
    end
    return owners.held
end

-- Returns whether the owner itself holds anything of these kinds that overlaps these paths.
function lock.holds(path, paths, kinds)
    local found = false
    lock.walk('held\0' .. path, 2, paths, kinds, 0, function()
        found = true
        return true
    end)
    return found
end

-- Returns whether these owners hold a lock that blocks a waiter.
function above.block(owners, waiter)
    for _, held in ipairs(above.holding(owners)) do
        if not owner.is_above(held.owner, waiter.owner)
            and lock.holds(held.owner, waiter.paths, lock.HOLDERS[waiter.mode]) then
            return true
        end
    end
    return false
end

-- Returns whether a request would upgrade one of these owners' shared locks to an exclusive one.
function above.forbid(owners, asked)
    for _, held in ipairs(above.holding(owners)) do
        if held.shares and asked.mode == 'exclusive' and lock.holds(held.owner, asked.paths, {hs = true}) then
            return true
        end
    end
    return false
end

-- Returns the owner's own newest confirmed lock with exactly the same paths, mode and checkout.
function above.same_lock(owners, asked)
    local held = above.holding(owners)
    if #held == 0 or held[#held].owner ~= owners.owner then
        return nil
    end
    local entries = scan_under(WORK_PER_STEP, 'held', owners.owner, asked.paths[1], HOLDING[asked.mode])
    for at = #entries, 1, -1 do
        local record = get('lock', entries[at][#entries[at]])
        if record and not record.offer and same(record.paths, asked.paths) and record.checkout == asked.checkout then
            return record
        end
    end
end

-- Returns whether a lock covers a path, either directly or through a subtree that contains it.
function lock.covers(record, path)
    if contains(record.paths, path) then
        return true
    end
    if string.sub(path, 1, 1) == '@' then
        return false
    end
    if string.sub(path, -1) ~= '/' then
        path = path .. '/'
    end
    for at in string.gmatch(path, '()/') do
        if contains(record.paths, string.sub(path, 1, at)) then
            return true
        end
    end
    return false
end

-- Returns the token that a lock on these paths inherits: the highest among these owners' locks that cover every path.
function above.token(owners, paths)
    local token
    for _, held in ipairs(above.holding(owners)) do
        lock.walk('held\0' .. held.owner, 2, {paths[1]}, lock.HOLDERS.exclusive, 0, function(_, _, key)
            local record = get('lock', key)
            for _, path in ipairs(paths) do
                if record and not lock.covers(record, path) then
                    record = nil
                end
            end
            if record and (not token or record.token > token) then
                token = record.token
            end
            return false
        end)
    end
    return token
end

-- Returns the blocker behind an index entry as {path, holds, record}, if it blocks the request. `owners` are the
-- requester and its ancestors.
function lock.blocker(asked, path, holds, key, owners)
    local record = get(holds and 'lock' or 'lock_ticket', key)
    -- Automatic locks in different checkouts protect different files.
    if record and record.checkout and asked.checkout and record.checkout ~= asked.checkout then
        return nil
    end
    if record and not owner.is_above(record.owner, asked.owner) and (holds or not above.block(owners, record)) then
        return {path = path, holds = holds, record = record}
    end
end

-- Returns up to `most` of a request's blockers. The second value is true if there are none.
function lock.blockers(asked, kinds, most)
    local found, owners = {}, above.of(asked.owner)
    local all = lock.walk('path', 1, asked.paths, kinds, asked.seq, function(path, holds, key)
        found[#found + 1] = lock.blocker(asked, path, holds, key, owners)
        return #found >= most
    end)
    return found, #found == 0 and all
end

-- Returns whether locking any of these paths would mean waiting for another owner. If there are very many locks, it
-- only checks some of them, which is good enough for a heuristic.
function lock.is_held_by_others(path, paths, most)
    local found = false
    lock.walk('path', 1, paths, lock.HOLDERS.exclusive, 0, function(_, _, key)
        local record = get('lock', key)
        found = record and not owner.is_above(record.owner, path)
        return found
    end, most)
    return found
end
