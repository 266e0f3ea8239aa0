-- blockers: what blocks a lock request. Mirrors src/machine/lock/blockers.rs.

-- Queries about the locks held by an owner and its ancestors.
local lineage = {}

function lineage.new(path)
    return {owner = path}
end

-- Returns the owners that hold anything, root first, and whether any of their locks may be shared. Loaded on first use.
function lineage.load_holders(owners)
    if not owners.holders then
        owners.holders = {}
        for _, path in ipairs(owner.ancestors_and_self(owners.owner)) do
            local entries = scan_under(lock.PAGE_SIZE, 'held', path)
            local has_shared = #entries == lock.PAGE_SIZE
            for _, entry in ipairs(entries) do
                has_shared = has_shared or entry[4] == HOLDER_KIND_BY_MODE.shared
            end
            if #entries > 0 then
                owners.holders[#owners.holders + 1] = {owner = path, has_shared = has_shared}
            end
        end
    end
    return owners.holders
end

-- Returns whether the owner itself holds anything of these kinds that overlaps these paths.
function lock.holds_overlapping(path, paths, kinds)
    local found = false
    lock.scan_overlaps('held\0' .. path, 2, paths, kinds, 0, function()
        found = true
        return true
    end)
    return found
end

-- Returns whether these owners hold a lock that blocks a waiter.
function lineage.blocks_waiter(owners, waiter)
    for _, held in ipairs(lineage.load_holders(owners)) do
        if not owner.is_at_or_above(held.owner, waiter.owner)
            and lock.holds_overlapping(held.owner, waiter.paths, lock.HOLDER_KINDS[waiter.mode]) then
            return true
        end
    end
    return false
end

-- Returns whether a request would upgrade one of these owners' shared locks to an exclusive one.
function lineage.is_upgrade(owners, request)
    for _, held in ipairs(lineage.load_holders(owners)) do
        if held.has_shared and request.mode == 'exclusive'
            and lock.holds_overlapping(held.owner, request.paths, {hs = true}) then
            return true
        end
    end
    return false
end

-- Returns the owner's own newest confirmed lock with exactly the same paths, mode and checkout.
function lineage.find_same_lock(owners, request)
    local held = lineage.load_holders(owners)
    if #held == 0 or held[#held].owner ~= owners.owner then
        return nil
    end

    local holder_kind = HOLDER_KIND_BY_MODE[request.mode]
    local entries = scan_under(limits.WORK_PER_STEP, 'held', owners.owner, request.paths[1], holder_kind)
    for i = #entries, 1, -1 do
        local record = get('lock', entries[i][#entries[i]])
        if record and not record.offer and deep_equal(record.paths, request.paths)
            and record.checkout == request.checkout then
            return record
        end
    end
end

-- Returns whether a lock covers a path, either directly or through a subtree that contains it.
function lock.covers_path(record, path)
    if contains(record.paths, path) then
        return true
    end
    if string.sub(path, 1, 1) == '@' then
        return false
    end

    if string.sub(path, -1) ~= '/' then
        path = path .. '/'
    end
    for slash in string.gmatch(path, '()/') do
        if contains(record.paths, string.sub(path, 1, slash)) then
            return true
        end
    end
    return false
end

-- Returns the token that a lock on these paths inherits: the highest among these owners' locks that cover every path.
function lineage.inherited_token(owners, paths)
    local token
    for _, held in ipairs(lineage.load_holders(owners)) do
        lock.scan_overlaps('held\0' .. held.owner, 2, {paths[1]}, lock.HOLDER_KINDS.exclusive, 0, function(_, _, key)
            local record = get('lock', key)
            for _, path in ipairs(paths) do
                if record and not lock.covers_path(record, path) then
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

-- Returns the blocker behind an index entry as {path, is_holder, record}, if it blocks the request. `owners` are the
-- requester and its ancestors.
function lock.resolve_blocker(request, path, is_holder, key, owners)
    local record = get(is_holder and 'lock' or 'lock_ticket', key)

    -- Automatic locks in different checkouts protect different files.
    if record and record.checkout and request.checkout and record.checkout ~= request.checkout then
        return nil
    end

    if record and not owner.is_at_or_above(record.owner, request.owner)
        and (is_holder or not lineage.blocks_waiter(owners, record)) then
        return {path = path, is_holder = is_holder, record = record}
    end
end

-- Returns up to `limit` of a request's blockers. The second value is true if there are none.
function lock.find_blockers(request, kinds, limit)
    local found = {}
    local owners = lineage.new(request.owner)
    local is_complete = lock.scan_overlaps('path', 1, request.paths, kinds, request.seq, function(path, is_holder, key)
        found[#found + 1] = lock.resolve_blocker(request, path, is_holder, key, owners)
        return #found >= limit
    end)
    return found, #found == 0 and is_complete
end

-- Returns whether locking any of these paths would mean waiting for another owner. If there are very many locks, it
-- only checks some of them, which is good enough for a heuristic.
function lock.is_held_by_others(path, paths, limit)
    local found = false
    lock.scan_overlaps('path', 1, paths, lock.HOLDER_KINDS.exclusive, 0, function(_, _, key)
        local record = get('lock', key)
        found = record and not owner.is_at_or_above(record.owner, path)
        return found
    end, limit)
    return found
end
