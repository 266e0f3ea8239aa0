-- prelude: a step's primitives for records, index entries, clocks and numbers. Mirrors src/machine/step.rs.
--
-- Records are read once and changed in memory; frame.lua writes them at the end.

-- The call's keys and arguments. From FIRST_BLOB onward, the arguments are blob names and contents.
local META, HOT, INDEX, EVENTS, ROOT
local EPOCH, INSTANCE, CLIENT, REQUEST, DIGEST, ACTOR, ACTOR_NAME, BOOT_ID, BOOT_MS, OWN_WALL, WAKE_PREFIX, VERB, AGAIN
local BODY, FENCE, KNOWN, LINK
local ARGUMENTS
local FIRST_BLOB = 18

-- These are defined in src/limits.rs; a test compares them.
local OFFER = 2000
local RECONNECT = 10000
local MAX_CRASHES = 3
local BACKOFF_FIRST = 1000
local BACKOFF_MOST = 600000
local BACKOFF_JITTER = 20
local KEY_TTL = 86400000
local REPLAY_TTL = 3600000
local REPLAY_WINDOW = 256
local EVENT_WINDOW = 100000
local REAP_PER_STEP = 8
local WORK_PER_STEP = 64
local SEAL_RUN = 256
local SEEKS_PER_STEP = 1024
local AUDIENCE = 32
local OWNER_DEPTH = 16
local LOCK_EDGES = 4096
local LOCK_ENTRIES = 65536
local SHORT_ID = 8
local WALL_STEP_LIMIT = 15000
local WALL_GAP_LIMIT = 86400000
local NEVER = 9007199254740991

-- Hex digits per hash in the audit log's chain.
local HASH_DIGITS = 64
-- Fencing tokens start at epoch * 2^23, increase over time, and stay below 2^53. See src/numbers.rs.
local TOKENS_OF_EPOCH = 8388608
local TOKEN_LIMIT = 9007199254740992
local TOKENS_OF_MS = 8192
local TOKEN_LEAP = 34359738368
local TOKENS_OF_TIME = 8998403161718784

-- The tables that live in the hot hash.
local HOT_TABLES = {pulse = true, client = true, ring = true}
-- How each table's records are read, copied and packed. Filled in by code generated from the records' fields.
local shapes = {}
-- More than the number of fields in any record.
local MAX_FIELDS = 1000

-- This call's request number, and the key of its replay slot.
local request_number, replay_key
local state, now, wall
-- The records that were read, by table and key, and the records that were put or deleted, in order.
local cache, dirty
-- The names of the blobs whose records this step deletes.
local deleted_blobs
-- Index entries, grouped by their first part, each with its net count of additions minus removals.
local index_delta
local wakes, reaped
-- Whether this step has read the index, which proves that its key has the right type.
local is_index_checked
-- Freed lock paths whose waiters haven't been checked yet, how many more waiters this step may check, and how many more
-- seeks it may spend on tasks that have become ready.
local freed_paths, checks_left, seeks_left
-- The tasks that this step has assigned to its caller. They're included in the reply.
local claimed_tasks
-- The positions of blobs that won't be stored, because they belong to parts of this call that were refused.
local refused_blobs
-- Tags that have no waiting claims. No claim can join their wait queues until the very end of the step.
local empty_queues

-- Unpacked records that later calls are about to read: sessions, which every step reads, and claimed tasks, which are
-- read when they finish. They outlive the call, because the library lives as long as the server. They're keyed by their
-- packed bytes, so they can't go stale. `room` is how many more of those bytes fit.
local kept_records = {room = 0}
local MAX_KEPT_BYTES = 262144

-- What each table's records derive: entries(key, record, emit) and count(record, counts, sign). Set by the rules.
local derive = {}
-- Processes a limited number of due items. Set by the rules.
local reap
-- Refuses a call that's made under a lock that's no longer held. Set by the rules.
local check_fence
-- Hands over the freed lock paths. Set by the rules.
local hand_over_paths
-- The rules for workflows, and the `cues` that this step has left for them. Filled in by workflows.lua.
local workflow = {}

-- Returns an empty list with room for eight items. Growing a list to that size takes four slow reallocations.
local function new_list()
    return {nil, nil, nil, nil, nil, nil, nil, nil}
end

-- Discards everything that this call has read and changed so far.
local function reset_step()
    state, now, wall = nil, nil, nil
    -- Naming the tables that most steps use makes room for them.
    cache = {ring = nil, client = nil, pulse = nil, session = nil, task = nil, lock = nil}
    dirty = new_list()
    deleted_blobs = {}
    index_delta = {own = nil, status = nil, ready = nil, final = nil}
    is_index_checked = false

    wakes = {}
    reaped = 0
    claimed_tasks = {}
    refused_blobs = {}

    freed_paths = {}
    checks_left = WORK_PER_STEP
    seeks_left = SEEKS_PER_STEP
    empty_queues = {}
    workflow.cues = nil
end

-- Returns a function that formats a number. Formatting is slow and the same numbers keep coming up, so the function
-- remembers a limited number of results, even across calls.
local function number_formatter(pattern)
    local MAX_REMEMBERED = 1024
    local remembered, room = {}, MAX_REMEMBERED

    return function(number)
        local text = remembered[number]
        if text then
            return text
        end

        if room == 0 then
            remembered, room = {}, MAX_REMEMBERED
        end
        text = pattern:format(number)
        remembered[number] = text
        room = room - 1
        return text
    end
end

-- Formats a number. Lua's own conversion only keeps 14 digits.
local format_int = number_formatter('%d')

-- The width of a number in an index entry.
local PADDED_WIDTH = 16
-- Pads a number for the index, so that byte order matches numeric order.
local pad = number_formatter('%016d')

-- Returns the key of a client's replay slot for a request.
local function replay_slot_key(client, number)
    return client .. '/' .. format_int(number % REPLAY_WINDOW)
end

-- Starts a call. The library lives as long as the server, so nothing may be left over from the previous call.
local function begin_call(keys, arguments)
    META, HOT, INDEX, EVENTS, ROOT = unpack(keys)
    EPOCH, INSTANCE, CLIENT, REQUEST, DIGEST, ACTOR, ACTOR_NAME, BOOT_ID, BOOT_MS, OWN_WALL, WAKE_PREFIX, VERB, AGAIN,
        BODY, FENCE, KNOWN, LINK = unpack(arguments, 1, 17)
    ARGUMENTS = arguments

    request_number = tonumber(REQUEST)
    replay_key = replay_slot_key(CLIENT, request_number)
    sorts_before = sorts_before or is_locale_bytewise() and sorts_before_in_locale or sorts_before_bytewise
end

local function copy(kind, record)
    return record and shapes[kind].copy(record)
end

-- Returns whether two values are deeply equal.
local function deep_equal(a, b)
    if type(a) ~= 'table' or type(b) ~= 'table' then
        return a == b
    end

    for field, value in pairs(a) do
        if not deep_equal(value, b[field]) then
            return false
        end
    end
    for field in pairs(b) do
        if a[field] == nil then
            return false
        end
    end
    return true
end

local function contains(list, value)
    for _, item in ipairs(list) do
        if item == value then
            return true
        end
    end
    return false
end

-- Aborts the step without writing anything.
local function refuse(refusal)
    error({refusal = refusal})
end

-- Aborts the step because it violates a policy. `about` names the cause, in cases where it isn't obvious.
local function refuse_policy(policy, about)
    refuse({policy = {policy = policy, about = about}})
end

-- Aborts the step with an error reply. Must only be called before the first write.
local function fail(message, key)
    error({failure = message .. ' [' .. key .. ']'})
end

-- Calls Redis, and names the key in any error.
local function call_redis(command, key, ...)
    local answer = redis.pcall(command, key, ...)
    if type(answer) == 'table' and answer.err then
        fail(answer.err, key)
    end
    return answer
end

local function fail_corrupt(name)
    fail('CORRUPT a stored record is unreadable', name)
end

-- Unpacks a table. `name` identifies it in errors.
local function unpack_table(bytes, name)
    local ok, unpacked = pcall(cmsgpack.unpack, bytes)
    if not ok or type(unpacked) ~= 'table' then
        fail_corrupt(name)
    end
    return unpacked
end

local function read_fields(read, bytes, from)
    return read(cmsgpack.unpack_limit(bytes, MAX_FIELDS, from))
end

-- Unpacks a record from an array of its fields. Another version may have stored more or fewer fields.
local function unpack_record(kind, bytes, name)
    local marker, high, low = string.byte(bytes, 1, 3)
    local count
    local from = 1
    if marker == 220 and low then
        count, from = high * 256 + low, 3
    elseif marker and marker >= 144 and marker < 160 then
        count = marker - 144
    else
        fail_corrupt(name)
    end

    local readers = shapes[kind].read
    local ok, record = pcall(read_fields, readers[count] or readers.any, bytes, from)
    if not ok then
        fail_corrupt(name)
    end
    return record
end

-- Keeps a slot's record for later calls. When there's no room, all the others are dropped.
local function keep_unpacked(slot)
    if kept_records.room < #slot.bytes then
        kept_records = {room = MAX_KEPT_BYTES, session = {}, task = {}}
    end
    kept_records[slot.kind][slot.bytes] = slot.record
    kept_records.room = kept_records.room - #slot.bytes
end

-- Returns the key of a record in Redis or, for a hot table, its field in the hot hash.
local function storage_name(kind, key)
    return HOT_TABLES[kind] and kind .. '/' .. key or ROOT .. ':' .. kind .. ':' .. key
end

-- Caches a stored record in a new slot. `bytes` is false if the record doesn't exist. The slot's `record` follows this
-- step's changes, whereas its `bytes` stay as they were read until the commit.
local function cache_record(kind, key, name, bytes)
    local slot = {kind = kind, key = key, name = name, bytes = bytes, record = nil, is_dirty = false}

    if bytes then
        local records_by_bytes = kept_records[kind]
        slot.record = records_by_bytes and records_by_bytes[bytes]
        if not slot.record then
            slot.record = unpack_record(kind, bytes, HOT_TABLES[kind] and HOT or name)
            if kind == 'session' then
                keep_unpacked(slot)
            end
        end
    end

    local table_cache = cache[kind]
    if table_cache then
        table_cache[key] = slot
    else
        cache[kind] = {[key] = slot}
    end
    return slot
end

local function find_cached(kind, key)
    local table_cache = cache[kind]
    return table_cache and table_cache[key]
end

local function load_record(kind, key)
    local table_cache = cache[kind]
    local slot = table_cache and table_cache[key]
    if slot then
        return slot
    end

    local name = storage_name(kind, key)
    if HOT_TABLES[kind] then
        return cache_record(kind, key, name, call_redis('HGET', HOT, name))
    end
    return cache_record(kind, key, name, call_redis('GET', name))
end

-- Returns a record, including this step's changes. The caller must not modify it.
local function get(kind, key)
    return load_record(kind, key).record
end

-- Returns a copy of a record to modify and put. It must not be modified after that.
local function edit(kind, key)
    return copy(kind, load_record(kind, key).record)
end

-- Joins two to seven parts into an index entry. The cases are spelled out because a variadic version is twice as slow.
local function join(a, b, c, d, e, f, g)
    if g then
        return a .. '\0' .. b .. '\0' .. c .. '\0' .. d .. '\0' .. e .. '\0' .. f .. '\0' .. g
    elseif f then
        return a .. '\0' .. b .. '\0' .. c .. '\0' .. d .. '\0' .. e .. '\0' .. f
    elseif e then
        return a .. '\0' .. b .. '\0' .. c .. '\0' .. d .. '\0' .. e
    elseif d then
        return a .. '\0' .. b .. '\0' .. c .. '\0' .. d
    elseif c then
        return a .. '\0' .. b .. '\0' .. c
    end
    return a .. '\0' .. b
end

-- Returns this step's changes to one index.
local function index_changes(index)
    local changes = index_delta[index]
    if not changes then
        changes = {}
        index_delta[index] = changes
    end
    return changes
end

local function add_entry(index, b, c, d, e, f, g)
    local entry = join(index, b, c, d, e, f, g)
    local changes = index_delta[index] or index_changes(index)
    changes[entry] = (changes[entry] or 0) + 1
end

local function remove_entry(index, b, c, d, e, f, g)
    local entry = join(index, b, c, d, e, f, g)
    local changes = index_delta[index] or index_changes(index)
    changes[entry] = (changes[entry] or 0) - 1
end

-- Removes the record from a slot that has one, along with its index entries and counts.
local function clear_slot(slot)
    local rule = derive[slot.kind]
    if rule then
        rule.entries(slot.key, slot.record, remove_entry)
        if rule.count then
            rule.count(slot.record, state.counts, -1)
        end
    end
    slot.record = nil
end

local function write_record(slot, record)
    if slot.record then
        if record == slot.record then
            fail('a stored record was changed in place', slot.kind)
        end
        clear_slot(slot)
    end

    local rule = derive[slot.kind]
    if rule and record then
        rule.entries(slot.key, record, add_entry)
        if rule.count then
            rule.count(record, state.counts, 1)
        end
    end

    slot.record = record
    if not slot.is_dirty then
        slot.is_dirty = true
        dirty[#dirty + 1] = slot
    end
end

local function put(kind, key, record)
    write_record(load_record(kind, key), record)
end

-- Puts a record whose key was created in this step, which saves a read.
local function insert(kind, key, record)
    write_record(find_cached(kind, key) or cache_record(kind, key, storage_name(kind, key), false), record)
end

local function delete(kind, key)
    write_record(load_record(kind, key), nil)
end

-- Like edit() for a record that exists, but faster, because it returns the record itself instead of a copy. The caller
-- must put it back. Until then it appears to be deleted, and whatever get() returned earlier changes along with it.
local function take(kind, key)
    local slot = load_record(kind, key)
    local record = slot.record

    -- The record is about to stop matching its bytes.
    local records_by_bytes = kept_records[kind]
    if records_by_bytes and records_by_bytes[slot.bytes] then
        records_by_bytes[slot.bytes] = nil
        kept_records.room = kept_records.room + #slot.bytes
    end

    clear_slot(slot)
    return record
end

-- Returns whether this step has put or deleted so many records that it should leave remaining work to later steps.
local function is_full()
    return #dirty >= WORK_PER_STEP
end

-- Deletes a blob along with its record.
local function delete_blob(noun, id, field)
    deleted_blobs[#deleted_blobs + 1] = noun .. '/' .. id .. '/' .. field
end

local function normalize_id(prefix)
    -- Most IDs are already normal, and checking is much faster than replacing.
    if prefix:find('^[0-9a-f]*$') then
        return prefix
    end
    return string.lower((string.gsub(prefix, '[-# ]', '')))
end

-- Returns the key and a read-only record for an ID prefix, which must be at least as long as a short ID. A key has to
-- find its own record, even if another record's ID also starts with it.
local function find(kind, prefix)
    prefix = normalize_id(prefix)
    local exact = #prefix >= SHORT_ID and #prefix <= 2 * SHORT_ID and get(kind, prefix)
    if exact then
        return prefix, exact
    end

    for length = SHORT_ID, math.min(#prefix - 1, 2 * SHORT_ID) do
        local key = string.sub(prefix, 1, length)
        local record = get(kind, key)
        if record and string.sub(record.id, 1, #prefix) == prefix then
            return key, record
        end
    end
end

-- Like find, but returns a copy to modify and put, and refuses if there's no match.
local function resolve(kind, prefix)
    local key, record = find(kind, prefix)
    if not key then
        refuse({not_found = {noun = kind, id = normalize_id(prefix)}})
    end
    return key, copy(kind, record)
end

-- Returns the shortest free key for a new record.
local function allocate_key(kind, id)
    for length = SHORT_ID, 2 * SHORT_ID do
        local key = string.sub(id, 1, length)
        local record = load_record(kind, key).record
        if not record then
            return key
        end
        if record.id == id then
            break -- An ID must identify one record, because its blobs are stored under it.
        end
    end
    refuse_policy('id_taken')
end

-- Returns what an idempotency key was first used for, or nil. Refuses if the key is reused with different content. An
-- expired key is free, even if its record is still stored.
local function check_idempotency_key(idempotency_key, digest)
    local existing = idempotency_key and get('key', idempotency_key)
    if not existing or existing.expires <= now then
        return nil
    end
    if existing.digest ~= digest then
        refuse_policy('key_reused', idempotency_key)
    end
    return existing
end

-- Stores what an idempotency key refers to.
local function put_key_record(idempotency_key, key, digest, ttl)
    if idempotency_key then
        put('key', idempotency_key, {key = key, digest = digest, expires = now + ttl})
    end
end

local function next_seq()
    state.seq = state.seq + 1
    return state.seq
end

local function next_token()
    state.token = math.max(state.token + 1, tonumber(EPOCH) * TOKENS_OF_EPOCH)
    if state.token >= TOKEN_LIMIT then
        refuse_policy('exhausted')
    end
    return state.token
end

-- Queues a wake-up for the waiters on a topic, such as a ticket or an approval.
local function wake(topic)
    if wakes[#wakes] ~= topic then
        wakes[#wakes + 1] = topic
    end
end

local function ticket_for(number)
    return CLIENT .. '-' .. format_int(number)
end

-- Converts a lease time to wall time, assuming that the clocks run steadily. For display only.
local function wall_at(lease)
    return math.max(0, state.clock.wall + lease - state.clock.now)
end
