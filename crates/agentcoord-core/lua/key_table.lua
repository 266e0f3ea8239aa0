-- key_table: the records that have no table of their own. Mirrors src/key_table.rs and src/key_table/typed.rs.
--
-- Each `kind` is one of `key_kinds`, which src/script/constants.rs generates.

local key_table = {}

-- Returns this transaction's changes to the index entries of the records in a folder.
--
function key_table.list_folder(folder, limit, expires)
    local index_prefix = join('idle', pad(expires), 'key')

    local keys = {}
    local start = join(index_prefix, folder)
    for i, entry in ipairs(scan_unsplit(start .. '/', start .. '0', limit)) do
        keys[i] = entry:sub(#index_prefix + 2)
    end
    return keys
end

-- Returns the keys of up to `limit` records whose names start with `folder` and a slash. They have to expire at exactly
-- `expires`, which by default is never.
function key_table.list(kind, folder, limit, expires)
    return key_table.list_folder(kind.prefix .. folder, limit, expires or limits.NEVER)
end

-- Deletes a key record. Returns whether there was one.
function key_table.delete_if_stored(key)
    local is_stored = get('key', key) ~= nil
    if is_stored then
        delete('key', key)
    end
    return is_stored
end

-- Typed records. The block keeps its helpers from using up the library's locals.
do
    local ESCAPES = {
        ['"'] = '\\"', ['\\'] = '\\\\', ['\b'] = '\\b', ['\f'] = '\\f', ['\n'] = '\\n', ['\r'] = '\\r', ['\t'] = '\\t',
    }

    local function escape(char)
        return ESCAPES[char] or string.format('\\u%04x', string.byte(char))
    end

    -- Writes the same JSON as Rust. The built-in encoder would round numbers to 14 digits.
    local function encode(value, key)
        if type(value) == 'string' then
            return '"' .. string.gsub(value, '[%z\1-\31"\\]', escape) .. '"'
        elseif type(value) == 'boolean' then
            return value and 'true' or 'false'
        elseif type(value) == 'number' and value % 1 == 0 and math.abs(value) < 2 ^ 53 then
            return format_int(value)
        elseif type(value) == 'table' and (#value > 0 or next(value) == nil) then
            local items = {}
            for i = 1, #value do
                items[i] = encode(value[i], key)
            end
            return '[' .. table.concat(items, ',') .. ']'
        end
        fail('a member must be a boolean, a whole number below 2^53, a string or a list of those', key)
    end

    -- An expired record counts as missing, even before a transaction has deleted it.
    local function read_members(key)
        local stored = get('key', key)
        if not stored or stored.expires <= now then
            return nil
        end

        local ok, members = pcall(cjson.decode, stored.key)
        if not ok or type(members) ~= 'table' then
            fail_corrupt(key)
        end
        return members
    end

    -- Returns a kind's members with their defaults, which are shared between calls.
    local function get_defaults(kind)
        kind.decoded_defaults = kind.decoded_defaults or cjson.decode(kind.defaults)
        return kind.decoded_defaults
    end

    -- Returns a typed record with these members, and the defaults for the rest.
    local function with_defaults(kind, members)
        local record = {}
        for member, default in pairs(get_defaults(kind)) do
            if members[member] ~= nil then
                record[member] = members[member]
            elseif type(default) == 'table' then
                record[member] = {unpack(default)}
            elseif default ~= cjson.null then
                record[member] = default
            end
        end
        return record
    end

    -- Returns a typed record that the caller may modify, or nil.
    function key_table.get(kind, name)
        local members = read_members(kind.prefix .. name)
        return members and with_defaults(kind, members)
    end

    -- Stores a typed record until `expires`. Any members that it leaves out get their defaults.
    function key_table.put(kind, name, record, expires)
        local key = kind.prefix .. name
        local defaults = get_defaults(kind)
        for member, value in pairs(record) do
            if defaults[member] ~= cjson.null and type(value) ~= type(defaults[member]) then
                fail('the record has no ' .. type(value) .. ' called ' .. member, key)
            end
        end

        local members = with_defaults(kind, record)
        for member, value in pairs(read_members(key) or {}) do
            if defaults[member] == nil then
                members[member] = value
            end
        end

        local texts = {}
        for member, value in pairs(members) do
            texts[#texts + 1] = '"' .. member .. '":' .. encode(value, key)
        end
        table.sort(texts, sorts_before)
        put('key', key, {key = '{' .. table.concat(texts, ',') .. '}', digest = '', expires = expires})
    end
end
