-- frame: what every transaction goes through: fence, replay, reaping, verb and commit.
-- Mirrors src/machine/transaction.rs.
--
-- All writes happen at the end, so a refusal or an error before the commit writes nothing. Redis doesn't roll scripts
-- back, so anything that can fail is tried before the first write.

local frame = {}

-- Maximum arguments unpacked into one redis.call.
frame.MAX_CALL_ARGUMENTS = 1000
-- How often the event log is trimmed, in csn.
frame.TRIM_INTERVAL = 256
-- Maximum missing events included in a reply. A host that's further behind has to catch up first.
frame.MAX_TAIL_EVENTS = 256

-- The log tail to include in the reply, and the number of the event before it. Nil unless the tail was requested.
local tail, tail_after
-- The last event sent over each link, for a limited number of links. Replies on a link arrive in order, so no event has
-- to be sent twice. This cache outlives the call, and losing it only means sending more than necessary.
local sent_up_to, links_left = {}, 0
frame.MAX_LINKS = 4096
-- How many records of a namespace stay unpacked between calls.
frame.MAX_KEPT_RECORDS = 1024

-- Compares the log with what the caller's host has seen, before anything runs. Returns an early reply if the host has
-- seen more, which means that this server has lost data. If the caller has a link, also fetches the events that its
-- host is missing, because the host needs every event that the reply may depend on. Returns an early reply if there are
-- too many.
function frame.compare_log()
    tail = nil
    if not context.known then
        return nil
    end

    tail_after = math.max(context.known, sent_up_to[context.link] or 0)
    if tail_after > state.csn then
        local fenced = {epoch = context.epoch, instance = context.instance, closed = false, lost = true}
        return cmsgpack.pack({fenced = fenced})
    elseif context.link == '' then
        return nil
    end

    local missing = state.csn - tail_after
    tail = {}
    if missing > 0 then
        local entries = {}
        if missing <= frame.MAX_TAIL_EVENTS then
            entries = call_redis('XRANGE', EVENTS, format_int(tail_after + 1) .. '-0', format_int(state.csn) .. '-0')
        end
        if #entries ~= missing then
            tail = nil
            return cmsgpack.pack({behind = {csn = state.csn}})
        end
        for i, entry in ipairs(entries) do
            local fields = entry[2]
            tail[i] = {fields[2], fields[4]}
        end
    end
end

-- Returns the script's reply: the packed response, the tasks that the caller has claimed, and the log tail. Most are
-- just the response. src/log_reader.rs in agentcoord-redis reads it.
function frame.build_reply(answer, claimed)
    if not tail then
        return claimed and {answer, claimed} or answer
    end

    if links_left == 0 then
        sent_up_to, links_left = {}, frame.MAX_LINKS
    end
    if not sent_up_to[context.link] then
        links_left = links_left - 1
    end
    sent_up_to[context.link] = tail_after + #tail

    local reply = {answer, claimed or {}, format_int(tail_after)}
    for _, logged in ipairs(tail) do
        reply[#reply + 1] = logged[1]
        reply[#reply + 1] = logged[2]
    end
    return reply
end

-- Takes over the state and the records that the last transaction has left unpacked. Changing a record changes the
-- state too, so they're current unless something else has written another state since. Only a commit leaves them for
-- the next call, because a transaction changes them in place.
function frame.load_state(packed_state)
    local last = memos.namespaces[ROOT]
    if last.packed_state == packed_state then
        state, cache = last.state, last.cache
    else
        state, cache = packed_state and unpack_state(packed_state) or initial_state(), {kept = 0}
    end
    last.packed_state, last.state, last.cache = nil, nil, nil
end

-- Drops the slots that no later call is about to read. That leaves live sessions and claimed tasks.
function frame.evict(slots)
    for i = 1, #slots do
        local slot = slots[i]
        local kind, record = slot.kind, slot.record
        local is_needed = record
            and (kind == 'task' and record.session or kind == 'session' and not (slot.is_dirty or record.ended_at))

        if not is_needed or not slot.is_kept and cache.kept >= frame.MAX_KEPT_RECORDS then
            cache[kind][slot.key] = nil
            if slot.is_kept then
                slot.is_kept, cache.kept = false, cache.kept - 1
            end
        elseif not slot.is_kept then
            slot.is_kept, cache.kept = true, cache.kept + 1
        end
    end
end

function frame.keep_state(packed_state)
    frame.evict(dirty)
    frame.evict(loaded)
    for i = 1, #dirty do
        dirty[i].is_dirty = false
    end

    local last = memos.namespaces[ROOT]
    last.packed_state, last.state, last.cache = packed_state, state, cache
end

-- Caches the caller's heartbeat or its client's record. Those are read afresh, because a heartbeat may leave the state
-- as it was, but they're usually what the caller's last transaction has left.
function frame.cache_own(kind, key, name, bytes)
    local last = context[kind]
    local record = last and last.bytes == bytes and not last.is_dirty and last.record or nil
    context[kind] = cache_record(kind, key, name, bytes, record)
end

-- Checks the fence and reads what almost every transaction needs. Returns an early reply if the caller is fenced out.
function frame.begin()
    tail = nil
    local epoch, instance, closed, frozen =
        unpack(call_redis('HMGET', META, 'epoch', 'instance', 'closed', 'freeze_wall'))
    if epoch ~= format_int(context.epoch) or instance ~= context.instance or closed == '1' then
        return cmsgpack.pack({
            fenced = {epoch = tonumber(epoch or '0'), instance = instance or '', closed = closed == '1'},
        })
    end

    local slot_name = 'ring/' .. replay_key
    local packed_state, slot, client, heartbeat =
        unpack(call_redis('HMGET', HOT, 'state', slot_name, context.client_name, context.heartbeat_name))

    -- Only tests stop this clock.
    if frozen then
        wall = tonumber(frozen)
    else
        local time = redis.call('TIME')
        wall = time[1] * 1000 + math.floor(time[2] / 1000)
    end

    frame.load_state(packed_state)
    local last_epoch = state.clock.epoch
    advance()
    now = state.clock.now
    if state.clock.epoch ~= last_epoch then
        calendar.begin_epoch()
    end

    -- The slot usually holds the reply to an earlier request, which isn't worth unpacking.
    local slot_request = slot and select(3, pcall(cmsgpack.unpack_one, slot, 1))
    if slot and not (type(slot_request) == 'number' and slot_request < request_number) then
        cache_record('ring', replay_key, slot_name, slot)
    end
    frame.cache_own('client', CLIENT, context.client_name, client)
    if ACTOR == 'session' then
        frame.cache_own('pulse', ACTOR_NAME, context.heartbeat_name, heartbeat)
    end
    return frame.compare_log()
end

-- Returns the stored reply if this request is a repeat.
function frame.replay()
    local cached = find_cached('ring', replay_key)
    if not cached then
        return nil
    end

    local slot = cached.record
    if slot.request > request_number or slot.answer == '' then
        refuse({too_old = {request = request_number}})
    end
    if slot.digest ~= context.digest then
        refuse({reused = {request = request_number}})
    end
    return slot.answer
end

-- Stores the reply in the request's replay slot, and keeps the client's slots alive.
function frame.store_reply(answer)
    insert('ring', replay_key, {request = request_number, digest = context.digest, answer = answer})

    local client = get('client', CLIENT)
    if not client or client.expires < now + limits.REPLAY_TTL then
        put('client', CLIENT, {expires = now + 2 * limits.REPLAY_TTL})
    end
end

-- Returns the time of the first entry in a time index.
function frame.earliest_time(index)
    local first = scan_under(1, index)[1]
    return first and tonumber(first[2]) or limits.NEVER
end

-- Returns a time that's at or below the first entry of a time index, given one that was before this transaction.
function frame.updated_hint(index, hint, time)
    if hint <= time then
        return frame.earliest_time(index)
    elseif not index_delta[index] then
        return hint
    end

    for entry, sign in pairs(index_delta[index]) do
        if sign > 0 then
            hint = math.min(hint, tonumber(string.sub(entry, #index + 2, #index + 1 + PADDED_WIDTH)))
        end
    end
    return hint
end

-- Keeps next_due and next_calendar at or below the first entries of their indexes.
function frame.update_deadline_hints()
    local next_due = frame.updated_hint('due', state.next_due, now)
    state.next_due = math.min(next_due, frame.updated_hint('idle', state.next_due, now))
    state.next_calendar = frame.updated_hint('cal', state.next_calendar, wall)
end

-- Returns whether a record other than a heartbeat was put or deleted.
function frame.has_changed()
    for i = 1, #dirty do
        local slot = dirty[i]
        if slot.kind ~= 'pulse' and (slot.bytes or slot.record) then
            return true
        end
    end
    return false
end

-- Calls a variadic command in bounded chunks. MAX_CALL_ARGUMENTS is even, so pairs stay together.
function frame.call_in_chunks(command, key, arguments)
    local count = #arguments
    for from = 1, count, frame.MAX_CALL_ARGUMENTS do
        local to = from + frame.MAX_CALL_ARGUMENTS - 1
        if key then
            redis.call(command, key, unpack(arguments, from, to < count and to or count))
        else
            redis.call(command, unpack(arguments, from, to < count and to or count))
        end
    end
end

-- Appends the event along with the resulting state, so a replica that applies the event also gets the state.
function frame.append_event(images, texts, packed_state)
    local actor = ACTOR
    if ACTOR ~= 'system' then
        actor = {[ACTOR] = ACTOR_NAME}
    end

    local event = cmsgpack.pack({
        state.csn, wall, CLIENT, request_number, actor, context.verb, wakes, images, texts, deleted_blobs,
    })
    call_redis('XADD', EVENTS, format_int(state.csn) .. '-0', 'e', event, 's', packed_state)
    if tail then
        tail[#tail + 1] = {event, packed_state}
    end

    if state.csn % frame.TRIM_INTERVAL == 0 and state.csn > limits.EVENT_WINDOW then
        redis.call('XTRIM', EVENTS, 'MINID', '~', format_int(state.csn - limits.EVENT_WINDOW) .. '-0')
    end
end

-- Publishes the wake-ups. They're only hints, and this user may not be allowed to publish, so errors are ignored.
function frame.publish_wakes()
    for _, topic in ipairs(wakes) do
        local dash = string.find(topic, '-', 1, true)
        local channel = topic
        -- A ticket starts with its client's ID, and the client listens on one channel for all of its tickets.
        if dash and not string.find(topic, '/', 1, true) then
            channel = string.sub(topic, 1, dash - 1)
        end
        redis.pcall('PUBLISH', WAKE_PREFIX .. channel, topic)
    end
end

-- Wakes those who are following the tasks that have changed. Most tasks have nobody, and asking about all of them at once
-- is cheaper than publishing, which also reaches every replica and every node of a cluster.
function frame.wake_followers(channels)
    for from = 1, #channels, frame.MAX_CALL_ARGUMENTS do
        local to = math.min(from + frame.MAX_CALL_ARGUMENTS - 1, #channels)
        local counts = redis.pcall('PUBSUB', 'NUMSUB', unpack(channels, from, to))
        for i = from, to do
            -- There's no count if the server has refused to tell.
            if counts[2 * (i - from + 1)] ~= 0 then
                redis.pcall('PUBLISH', channels[i], string.sub(channels[i], #WAKE_PREFIX + 1))
            end
        end
    end
end

-- Lists the tasks that this transaction assigned to its caller: the lease time and the tokens of the new claims, then
-- the records, and then their inputs. Joining them here would make Lua hash all their bytes again.
function frame.list_claimed_tasks()
    local records, inputs, names, positions = new_list(), new_list(), new_list(), new_list()
    local prefix, count = ROOT .. ':blob:task/', 0
    for i = 1, #claimed_tasks do
        local slot = cache.task[claimed_tasks[i]]
        local record = slot.record
        records[i], inputs[i] = slot.bytes, ''

        local size = record.input_size
        if size and size <= limits.CLAIMED_INPUT_BYTES then
            count = count + 1
            names[count], positions[count] = prefix .. (record.input_id or record.id) .. '/input', i
        end
    end

    local found = count > 0 and redis.call('MGET', unpack(names))
    for i = 1, count do
        inputs[positions[i]] = found[i] or ''
    end
    return {cmsgpack.pack(now, workflow.new_claims), records, inputs}
end

-- Writes everything and returns the packed response: either the reply or a repeated request's refusal. Also returns
-- any claimed tasks, which aren't kept in the replay slot. Appends an event if the transaction changed more than
-- heartbeats, or if the request is a repeat.
function frame.commit(reply, refusal)
    local changed = context.again or frame.has_changed()
    if changed then
        state.csn = state.csn + 1
    end

    local answer = cmsgpack.pack(refusal and {refused = refusal} or {done = {csn = state.csn, reply = reply}})
    if changed then
        frame.store_reply(answer)
    end

    frame.update_deadline_hints()
    local packed_state = pack_state()

    local images, image_count = new_list(), 0
    local hot, cold = new_list(), new_list()
    hot[1], hot[2] = 'state', packed_state
    local hot_deleted, cold_deleted, task_channels = {}, {}, {}
    for i = 1, #dirty do
        local slot = dirty[i]
        local kind, key, record, was_stored = slot.kind, slot.key, slot.record, slot.bytes
        local bytes = record and shapes[kind].pack(record) or false
        slot.bytes = bytes

        if bytes then
            local list = HOT_TABLES[kind] and hot or cold
            local length = #list
            list[length + 1], list[length + 2] = slot.name, bytes
        elseif was_stored then
            local list = HOT_TABLES[kind] and hot_deleted or cold_deleted
            list[#list + 1] = slot.name
            if kind == 'task' then
                -- Its stream isn't a record, so the rules don't know about it.
                list[#list + 1] = ROOT .. ':stream/' .. key
            end
        end

        if kind ~= 'pulse' and (bytes or was_stored) then
            image_count = image_count + 1
            images[image_count] = {kind, key, bytes or ''}
        end
        if kind == 'task' and was_stored then
            local has_ended = not record or FINAL_STATUSES[record.status]
            task_channels[#task_channels + 1] = WAKE_PREFIX .. (has_ended and 'ended/' or 'changed/') .. key
        end
    end

    local added, removed, added_count, removed_count = new_list(), new_list(), 0, 0
    for _, changes in pairs(index_delta) do
        for entry, sign in pairs(changes) do
            if sign > 0 then
                added_count = added_count + 2
                added[added_count - 1], added[added_count] = '0', entry
            elseif sign < 0 then
                removed_count = removed_count + 1
                removed[removed_count] = entry
            end
        end
    end

    -- A key of the wrong type would abort the transaction partway through its writes, so catch that with a read first.
    if not is_index_checked and added_count + removed_count > 0 then
        call_redis('ZCARD', INDEX)
    end

    if changed then
        local texts, prefix = {}, ROOT .. ':blob:'
        for number = 1, (#call_arguments - 3) / 2 do
            if not (refusal or refused_blobs[number]) then
                local name, length = call_arguments[2 * number + 2], #cold
                texts[#texts + 1] = name
                cold[length + 1], cold[length + 2] = prefix .. name, call_arguments[2 * number + 3]
            end
        end
        for i = 1, workflow.copied_blobs and #workflow.copied_blobs or 0 do
            local name, bytes = unpack(workflow.copied_blobs[i])
            if bytes then
                texts[#texts + 1] = name
                cold[#cold + 1] = prefix .. name
                cold[#cold + 1] = bytes
            end
        end
        -- The writes start here. The event goes first, because it's the only write that can still be refused.
        frame.append_event(images, texts, packed_state)
    end

    for _, name in ipairs(deleted_blobs) do
        cold_deleted[#cold_deleted + 1] = storage_name('blob', name)
    end

    frame.call_in_chunks('MSET', nil, cold)
    frame.call_in_chunks('DEL', nil, cold_deleted)
    frame.call_in_chunks('ZADD', INDEX, added)
    frame.call_in_chunks('ZREM', INDEX, removed)
    frame.call_in_chunks('HSET', HOT, hot)
    frame.call_in_chunks('HDEL', HOT, hot_deleted)
    frame.publish_wakes()
    frame.wake_followers(task_channels)

    local claimed = claimed_tasks[1] and frame.list_claimed_tasks()
    frame.keep_state(packed_state)
    return answer, claimed
end

-- Makes a refusal permanent, so that a delayed earlier copy of the request is refused too.
function frame.store_refusal(refusal)
    reset_transaction()
    return frame.begin() or frame.commit(nil, refusal)
end

-- Runs a verb as one transaction. A refusal is returned as a normal response, and discards all of the verb's changes.
local function run_transaction(verb)
    reset_transaction()
    local ok, result, claimed = pcall(function()
        local answer = frame.begin() or frame.replay()
        if answer then
            return answer
        end

        reap(limits.REAP_PER_STEP)
        check_fence()
        local reply = verb(cmsgpack.unpack(call_arguments[3]))
        workflow.follow_cues()
        hand_over_paths()
        return frame.commit(reply)
    end)

    if not ok and type(result) == 'table' and result.refusal then
        local refusal = result.refusal
        if not context.again or refusal.too_old or refusal.reused then
            return frame.build_reply(cmsgpack.pack({refused = refusal}))
        end
        ok, result = pcall(frame.store_refusal, refusal)
    end

    if ok then
        return frame.build_reply(result, claimed)
    end
    local message = type(result) == 'table' and result.failure or result
    -- A Redis error starts with its code, which has to stay first. A Lua error has no code, so add one.
    if string.find(message, '^%u+ ') then
        error({err = message})
    end
    error(message, 0)
end
