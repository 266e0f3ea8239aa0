-- rules: code shared by several verbs and by reaping. Mirrors src/machine/*.rs.

-- Sessions, as in src/machine/session.rs

local agent = {}

agent.RELEASE_HOLDING = {
    lock = lock.release_lock,
    lock_ticket = lock.remove_waiter,
    task = task.handle_crash,
    task_ticket = task.remove_waiter,
}

-- Hands over as much of what an ended session held as fits in one transaction.
function agent.release_holdings(key)
    local session = edit('session', key)
    local holdings = scan_under(limits.WORK_PER_STEP, 'own', key)
    for _, entry in ipairs(holdings) do
        local release = #entry == 4 and agent.RELEASE_HOLDING[entry[3]]
        if release then
            release(entry[4], session.reason, session.evicted)
        end
    end

    if #holdings < limits.WORK_PER_STEP then
        session.settling = nil
        put('session', key, session)
        delete('pulse', key)
    end
    return #holdings
end

function agent.mark_ended(key, reason, evicted)
    local session = edit('session', key)
    session.ended_at = wall
    session.reason = reason
    session.evicted = evicted
    session.settling = true
    put('session', key, session)
    workers.keep_runs(key)
    workers.open_vacancies(key, session)

    if session.client then
        wake(session.client .. '-' .. key)
    end

    local address = 'agent:' .. session.name
    if succession.is_vacant(address) then
        succession.wake_candidates(address)
    end
end

-- Ends a session, which voids everything that refers to it. What it held is handed over a bounded amount per
-- transaction.
function agent.end_session(key, reason)
    agent.mark_ended(key, reason)
    return agent.release_holdings(key)
end

agent.EXPIRY_REASONS = {process = 'no heartbeat', shell = 'no call within its time to live'}

-- Handles a session that's due: extends its deadline after a heartbeat, ends it if it has expired, or continues handing
-- over what it held.
function agent.handle_due(key)
    local session = edit('session', key)
    if not session then
        return
    end

    if session.ended_at then
        agent.release_holdings(key)
        return
    end

    if check_heartbeat(session, last_heartbeat(key)) then
        put('session', key, session)
    else
        agent.end_session(key, agent.EXPIRY_REASONS[session.kind])
    end
end

-- Audit, as in src/machine/audit.rs

local audit = {}

-- Appends an entry as part of another verb's transaction.
function audit.append_entry(entry)
    state.audit = state.audit + 1
    put('audit', format_int(state.audit), {entry = entry, at = wall})
    return state.audit
end

-- Schedules, as in src/machine/schedule.rs

local schedules = {}

-- Corrects a next run that was planned while the clock was fast.
function schedules.bring_forward(schedule, times)
    local has_times = schedule.cron == times.cron and schedule.zone == times.zone
    local has_just_run = schedule.last_run and wall < schedule.last_run and schedule.last_run < wall + limits.CLOCK_SLIP
    if has_times and wall < times.next_run and not has_just_run then
        schedule.next_run = math.min(schedule.next_run, times.next_run)
    end
end

function schedules.adopt_times(schedule, times)
    schedule.cron, schedule.zone = times.cron, times.zone
    schedule.bidder, schedule.bid_at = nil, nil
end

-- Approvals, as in src/machine/approval.rs

local approval = {}

function approval.status_reply(key, record)
    return {key = key, status = record.status, duplicate = false}
end

-- Stores a new approval, whether or not its key has been used before.
function approval.insert(request, requested_by, parent, parent_step)
    local key = allocate_key('approval', request.id)
    local record = {
        id = request.id, seq = next_seq(), action_type = request.action_type, description = request.description,
        digest = request.digest, status = 'pending', requested_by = requested_by, requested_at = wall,
        expires_at = wall + request.expires_in, deadline = now + request.expires_in, quorum = request.quorum,
        rejections = request.rejections, eligible = request.eligible, votes = {}, key = request.key,
        has_payload = request.has_payload or nil, has_diff = request.has_diff or nil, signed = request.signed or nil,
        parent = parent, parent_step = parent_step, question = request.question, has_schema = request.has_schema or nil,
    }
    -- A task's request outlives its claim, and mustn't make its worker look as if it were waiting too.
    if ACTOR == 'session' and not parent then
        record.session = ACTOR_NAME
    end

    put('approval', key, record)
    return approval.status_reply(key, record)
end

-- Returns whether two names or principals are the same, ignoring ASCII case.
function approval.same_name(one, other)
    return string.lower(one) == string.lower(other)
end

function approval.is_overdue(record)
    if record.status ~= 'pending' then
        return false
    end
    -- The wall clock only counts after a pause, so that setting it doesn't expire anything.
    return record.deadline <= now
        or (record.expires_at <= wall and calendar.is_catching_up() and not record.outlasts_downtime)
end

-- Refuses changes once the approval is decided or past its deadline. A transaction only processes a few due items, so
-- an expired approval may still be stored as pending.
function approval.require_pending(key, record)
    local status = approval.is_overdue(record) and 'expired' or record.status
    if status ~= 'pending' then
        refuse({wrong_state = {noun = 'approval', id = key, actual = status, expected = 'pending'}})
    end
end

function approval.decide(key, record, status)
    record.status = status
    record.decided_at = wall
    wake('approval/' .. key)
    workflow.cue_wait(workflow.check_wait, 'approval', record)
end

-- Expires an approval that was not decided in time.
function approval.expire(key)
    local record = edit('approval', key)
    if record then
        approval.decide(key, record, 'expired')
        put('approval', key, record)
    end
end

-- Reaping, as in src/machine/reap.rs

-- Deletes an inactive client's replay slots.
local function delete_client(client)
    local fields = {}
    for slot = 0, limits.REPLAY_WINDOW - 1 do
        fields[#fields + 1] = 'ring/' .. client .. '/' .. format_int(slot)
    end

    for i, bytes in ipairs(call_redis('HMGET', HOT, unpack(fields))) do
        if bytes then
            delete('ring', client .. '/' .. format_int(i - 1))
        end
    end
    delete('client', client)
end

local DUE_HANDLERS = {
    session = agent.handle_due,
    lock = lock.handle_due,
    lock_ticket = lock.time_out_waiter,
    handover = lock.resume_handover,
    task = task.handle_due,
    -- This file is loaded before the one that defines it.
    wait = function(key)
        workflow.check_wait(key)
    end,
    task_ticket = task.time_out_waiter,
    dependency = task.update_dependents,
    approval = approval.expire,
    client = delete_client,
    key = function(key)
        local record = get('key', key)
        local prefix = record and string.match(key, '^[^/]*/')
        if prefix == key_kinds.Cancellation.prefix then
            task.cancel_list(key, record.key, record.digest)
        elseif prefix == key_kinds.CatchUp.prefix then
            calendar.catch_up(key, record)
        elseif prefix == key_kinds.Sweep.prefix then
            pauses.sweep_tag(string.sub(key, #prefix + 1))
        elseif prefix == key_kinds.TaskKey.prefix then
            task.expire_key(key, record)
        else
            delete('key', key)
        end
    end,
}

-- Returns up to `limit` items to process: first those that are due, then the records that can be deleted.
local function due_entries(limit)
    local entries = {}
    local function collect(index, at)
        for _, entry in ipairs(scan_until(index, at, limit - #entries)) do
            entries[#entries + 1] = entry
        end
    end

    if state.next_due <= now then
        collect('due', now)
    end
    if state.next_calendar <= wall then
        collect('cal', wall)
    end
    if state.next_due <= now then
        collect('idle', now)
    end
    return entries
end

-- Returns whether an entry is still in the index. Processing one item can remove or move another. For example, ending a
-- session affects the deadlines of what it held.
local function is_indexed(entry)
    return (index_changes(entry[1])[table.concat(entry, '\0')] or 0) >= 0
end

reap = function(limit)
    if state.next_due > now and state.next_calendar > wall then
        return
    end

    for _, entry in ipairs(due_entries(limit)) do
        -- Each changed record slows down the transaction's scans, so leave the rest to later ones.
        if is_full() then
            break
        end

        local handle = #entry == 4 and DUE_HANDLERS[entry[3]]
        if handle and is_indexed(entry) then
            reaped = reaped + 1
            handle(entry[4])
        end
    end
    workflow.follow_cues()
    hand_over_paths()
end

-- Returns the reply to another of this client's requests, or nil. If that request hasn't arrived yet, voids it so that
-- it will do nothing when it does.
local function find_reply_or_void(number)
    local key = replay_slot_key(CLIENT, number)
    local slot = get('ring', key)
    if slot and slot.request == number and slot.answer ~= '' then
        local done = unpack_table(slot.answer, 'replay slot').done
        return done and done.reply
    end

    if not slot or slot.request < number then
        put('ring', key, {request = number, digest = '', answer = ''})
    end
end
