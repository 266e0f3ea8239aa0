-- scans: reads ranges of the index, as they'll be once this transaction has committed.
-- Mirrors src/machine/transaction.rs.

-- Returns the range of entries that start with these parts and have at least one more.
local function under(...)
    local prefix = select('#', ...) == 1 and ... or join(...)
    return prefix .. '\0', prefix .. '\1'
end

local function parts(entry)
    -- Fast path: split five-part entries, which claims and completions read, with a single match.
    local a, b, c, d, e = string.match(entry, '^(%Z*)%z(%Z*)%z(%Z*)%z(%Z*)%z(%Z*)$')
    if e then
        return {a, b, c, d, e}
    end

    local list = {}
    local from = 1
    local separator = string.find(entry, '\0', 1, true)
    while separator do
        list[#list + 1] = string.sub(entry, from, separator - 1)
        from = separator + 1
        separator = string.find(entry, '\0', from, true)
    end
    list[#list + 1] = string.sub(entry, from)
    return list
end

-- Returns the entries in [from, to) that this transaction has added, and the number that it has removed.
local function changes_between(changes, from, to)
    -- A prefix that the whole range shares, in cases where that's easy to determine.
    local common_prefix = string.sub(from, 1, -2)
    if string.sub(to, 1, -2) ~= common_prefix then
        common_prefix = ''
    end

    local added = {}
    local removed = 0
    for entry, sign in pairs(changes) do
        local has_prefix = sign ~= 0 and string.sub(entry, 1, #common_prefix) == common_prefix
        if has_prefix and not sorts_before(entry, from) and sorts_before(entry, to) then
            if sign > 0 then
                added[#added + 1] = entry
            else
                removed = removed + 1
            end
        end
    end
    return added, removed
end

-- Returns up to `limit` index entries in [from, to), in order, including this transaction's changes.
local function scan_unsplit(from, to, limit)
    if limit <= 0 then
        return {}
    end

    local changes = index_delta[from:match('^%Z*')]
    local entries, removed = nil, 0
    if changes then
        entries, removed = changes_between(changes, from, to)
    end

    local found = call_redis('ZRANGEBYLEX', INDEX, '[' .. from, '(' .. to, 'LIMIT', '0', format_int(limit + removed))
    is_index_checked = true
    if not changes then
        return found
    end

    local is_sorted = #entries == 0
    for _, entry in ipairs(found) do
        if (changes[entry] or 0) == 0 then
            entries[#entries + 1] = entry
        end
    end
    if not is_sorted then
        table.sort(entries, sorts_before)
    end

    for i = #entries, limit + 1, -1 do
        entries[i] = nil
    end
    return entries
end

-- Like scan_unsplit, but splits each entry into its parts.
local function scan(from, to, limit)
    local entries = scan_unsplit(from, to, limit)
    for i = 1, #entries do
        entries[i] = parts(entries[i])
    end
    return entries
end

-- Returns up to `limit` entries that start with these parts and have at least one more, in order.
local function scan_under(limit, ...)
    local from, to = under(...)
    return scan(from, to, limit)
end

-- Returns the keys of the first records that are indexed under these parts.
local function list_keys(limit, ...)
    local from, to = under(...)
    local keys = scan_unsplit(from, to, limit)
    for i = 1, #keys do
        keys[i] = string.match(keys[i], '^.*%z(.*)$')
    end
    return keys
end

-- Returns up to `limit` entries from a time index, stopping at the given time.
local function scan_until(index, at, limit)
    return scan(index .. '\0', index .. '\0' .. pad(at + 1), limit)
end
