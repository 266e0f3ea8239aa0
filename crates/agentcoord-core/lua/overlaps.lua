-- overlaps: finds overlapping paths with range lookups in the index. Mirrors src/machine/lock/overlap.rs.

local lock = {}

-- The index entry kinds for waiters.
lock.ANY_WAITER = {[ONLOOKING] = true, w = true, ws = true}
-- The index entry kinds that conflict with each mode.
lock.HOLDERS = {exclusive = {h = true, hs = true}, shared = {h = true}}
lock.WAITERS = {exclusive = {w = true, ws = true}, shared = {w = true}}
lock.EVERYTHING = {exclusive = {h = true, hs = true, w = true, ws = true}, shared = {h = true, w = true}}
-- Maximum conflicts listed in a reply, and maximum blockers examined per waiter.
lock.CONFLICTS = 8
-- Entries read per page.
lock.PAGE = 16

-- Returns the spots that overlap a path, in index order. Each is a single path or, with `below`, a path prefix.
function lock.spots(path)
    if string.sub(path, 1, 1) == '@' then
        return {{path = path}}
    end
    local subtree = string.sub(path, -1) == '/'
    if not subtree and state.counts.subtrees == 0 then
        return {{path = path}} -- It has no ancestors.
    end
    local file = subtree and string.sub(path, 1, -2) or path
    local spots = {}
    for at in string.gmatch(file, '()/') do
        spots[#spots + 1] = {path = string.sub(file, 1, at)}
    end
    spots[#spots + 1] = {path = file}
    spots[#spots + 1] = {path = file .. '/', below = subtree}
    return spots
end

-- Returns a spot's range in an index whose entries consist of `prefix` followed by a path.
function lock.range(prefix, spot)
    if spot.below then
        -- The slash, and the byte after it.
        return prefix .. '\0' .. spot.path, prefix .. '\0' .. string.sub(spot.path, 1, -2) .. '0'
    end
    return under(prefix, spot.path)
end

-- Walks the entries that overlap these paths. `prefix` has `parts_before` parts. Calls visit(path, holds, key) for each
-- entry of a matching kind, until it returns true. Skips waiters numbered `seq` or higher. Returns false if it had to
-- give up after `most` entries.
function lock.walk(prefix, parts_before, paths, kinds, seq, visit, most)
    local left, seen = most or LOCK_ENTRIES, {}
    local bound = pad(seq)
    local function range(from, to)
        while true do
            if left == 0 then
                return 'cut'
            end
            local page = scan(from, to, lock.PAGE)
            left = left - math.min(math.max(#page, 1), left)
            local beyond
            for _, entry in ipairs(page) do
                local raw = table.concat(entry, '\0')
                if not beyond or not before(raw, beyond) then
                    local path, kind, number = entry[parts_before + 1], entry[parts_before + 2], entry[parts_before + 3]
                    local holds = string.sub(kind, 1, 1) == 'h'
                    if kinds[kind] and (holds or before(number, bound)) then
                        if visit(path, holds, entry[#entry]) then
                            return 'stop'
                        end
                    else
                        -- No more entries of this kind matter at this path, so skip ahead.
                        beyond = prefix .. '\0' .. path .. '\0' .. kind .. '\1'
                    end
                end
            end
            if #page < lock.PAGE then
                return
            end
            local after = table.concat(page[#page], '\0') .. '\0'
            if beyond and before(after, beyond) then
                after = beyond
            end
            if not before(after, to) then
                return
            end
            from = after
        end
    end
    for _, path in ipairs(paths) do
        for _, spot in ipairs(lock.spots(path)) do
            local from, to = lock.range(prefix, spot)
            if not seen[from .. '\2' .. to] then
                seen[from .. '\2' .. to] = true
                local ended = range(from, to)
                if ended then
                    return ended ~= 'cut'
                end
            end
        end
    end
    return true
end
