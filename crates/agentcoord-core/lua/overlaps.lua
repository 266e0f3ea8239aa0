-- overlaps: finds overlapping paths with range lookups in the index. Mirrors src/machine/lock/overlap.rs.

local lock = {}

-- The index entry kinds for waiters.
lock.ALL_WAITER_KINDS = {[WATCHER_KIND] = true, w = true, ws = true}
-- The index entry kinds that conflict with each mode.
lock.HOLDER_KINDS = {exclusive = {h = true, hs = true}, shared = {h = true}}
lock.WAITER_KINDS = {exclusive = {w = true, ws = true}, shared = {w = true}}
lock.CONFLICTING_KINDS = {exclusive = {h = true, hs = true, w = true, ws = true}, shared = {h = true, w = true}}
-- Maximum conflicts listed in a reply, and maximum blockers examined per waiter.
lock.MAX_CONFLICTS = 8
-- Entries read per page.
lock.PAGE_SIZE = 16

-- Returns the regions that overlap a path, in index order. Each is a single path or, with `is_prefix`, a path prefix.
function lock.overlapping_regions(path)
    if string.sub(path, 1, 1) == '@' then
        return {{path = path}}
    end

    local is_subtree = string.sub(path, -1) == '/'
    if not is_subtree and state.counts.subtrees == 0 then
        return {{path = path}} -- It has no ancestors.
    end

    local file = is_subtree and string.sub(path, 1, -2) or path
    local regions = {}
    for slash in string.gmatch(file, '()/') do
        regions[#regions + 1] = {path = string.sub(file, 1, slash)}
    end

    regions[#regions + 1] = {path = file}
    regions[#regions + 1] = {path = file .. '/', is_prefix = is_subtree}
    return regions
end

-- Returns a region's range in an index whose entries consist of `prefix` followed by a path.
function lock.region_range(prefix, region)
    if region.is_prefix then
        -- The slash, and the byte after it.
        return prefix .. '\0' .. region.path, prefix .. '\0' .. string.sub(region.path, 1, -2) .. '0'
    end
    return under(prefix, region.path)
end

-- Scans the entries that overlap these paths. `prefix` has `prefix_len` parts. Calls visit(path, is_holder, key) for
-- each entry of a matching kind, until it returns true. Skips waiters numbered `seq` or higher. Returns false if it had
-- to give up after `limit` entries.
function lock.scan_overlaps(prefix, prefix_len, paths, kinds, seq, visit, limit)
    local entries_left = limit or limits.LOCK_ENTRIES
    local seen = {}
    local bound = pad(seq)

    local function scan_range(from, to)
        while true do
            if entries_left == 0 then
                return 'cut'
            end
            local page = scan(from, to, lock.PAGE_SIZE)
            entries_left = entries_left - math.min(math.max(#page, 1), entries_left)

            local beyond
            for _, entry in ipairs(page) do
                local raw = table.concat(entry, '\0')
                if not beyond or not sorts_before(raw, beyond) then
                    local path = entry[prefix_len + 1]
                    local kind = entry[prefix_len + 2]
                    local number = entry[prefix_len + 3]
                    local is_holder = string.sub(kind, 1, 1) == 'h'
                    if kinds[kind] and (is_holder or sorts_before(number, bound)) then
                        if visit(path, is_holder, entry[#entry]) then
                            return 'stop'
                        end
                    else
                        -- No more entries of this kind matter at this path, so skip ahead.
                        beyond = prefix .. '\0' .. path .. '\0' .. kind .. '\1'
                    end
                end
            end

            if #page < lock.PAGE_SIZE then
                return
            end
            local after = table.concat(page[#page], '\0') .. '\0'
            if beyond and sorts_before(after, beyond) then
                after = beyond
            end
            if not sorts_before(after, to) then
                return
            end
            from = after
        end
    end

    for _, path in ipairs(paths) do
        for _, region in ipairs(lock.overlapping_regions(path)) do
            local from, to = lock.region_range(prefix, region)
            if not seen[from .. '\2' .. to] then
                seen[from .. '\2' .. to] = true
                local stopped_by = scan_range(from, to)
                if stopped_by then
                    return stopped_by ~= 'cut'
                end
            end
        end
    end
    return true
end
