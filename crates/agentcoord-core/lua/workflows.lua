-- workflows: saved steps, waits, and the cancellation of what a task has started. Mirrors src/machine/workflow/.

-- Steps, which are stored as src/workflow/record.rs describes

function workflow.step_key(id, kind, name)
    return key_kinds.SavedStep.prefix .. id .. '/' .. kind .. '/' .. name
end

function workflow.origin_key(key, name)
    return 'saved-step/' .. key .. '/' .. name
end

-- Returns the task that created a subtask or an approval, or nil.
function workflow.origin_task(record)
    return record.key and string.match(record.key, '^saved%-step/([^/]*)/')
end

-- Returns the keys of up to `limit` of a task's steps. `kind` is optional.
function workflow.list_steps(limit, id, kind)
    return key_table.list(key_kinds.SavedStep, kind and id .. '/' .. kind or id, limit)
end

-- Returns whether earlier runs of a task have left anything to replay.
function workflow.has_history(id)
    return get('key', key_kinds.CallLog.prefix .. id) ~= nil or workflow.list_steps(1, id)[1] ~= nil
end

-- Returns the keys of a task's steps, apart from those that are named in `keep`. `kind` is optional.
function workflow.list_except(keep, id, kind)
    local keys, is_kept = {}, {}
    for _, name in ipairs(keep) do
        is_kept[name] = true
    end
    for _, key in ipairs(workflow.list_steps(limits.STEPS_AT_ONCE + 1, id, kind)) do
        if not is_kept[string.match(key, '^[^/]*/[^/]*/[^/]*/(.*)$')] then
            keys[#keys + 1] = key
        end
    end
    return keys
end

-- Returns a step that the caller may modify, or nil. `until` is a keyword in Lua, so that field is called `ends`.
function workflow.get_step(key)
    local record = get('key', key)
    if not record then
        return nil
    end

    local seq, at, ends, total, blob, took, ends_at, fingerprint =
        string.match(record.digest, '^(%d+)/(%d+)/(%d+)/(%d+)/([^/]*)/?(%d*)/?(%d*)/?(%w*)')
    if not seq then
        fail_corrupt(key)
    end
    return {
        targets = record.key, seq = tonumber(seq), at = tonumber(at), ends = tonumber(ends), total = tonumber(total),
        blob = blob, took = tonumber(took), ends_at = tonumber(ends_at),
        fingerprint = fingerprint ~= '' and fingerprint or nil,
    }
end

-- Returns the short IDs of a step's approval or subtasks, each followed by a comma.
function workflow.targets(key)
    local record = get('key', key)
    return record and record.key or ''
end

function workflow.encode_step(step)
    local digest = string.format('%d/%d/%d/%d/%s/%d', step.seq, step.at, step.ends, step.total, step.blob, step.took or 0)
    local ends_at = step.ends_at and string.format('%d', step.ends_at)
    if step.fingerprint then
        digest = digest .. '/' .. (ends_at or '') .. '/' .. step.fingerprint
    elseif ends_at then
        digest = digest .. '/' .. ends_at
    end
    return {key = step.targets, digest = digest, expires = limits.NEVER}
end

-- Deletes a step along with its value.
function workflow.delete_step(id, key)
    local step = workflow.get_step(key)
    if step and step.blob ~= '' then
        delete_blob('task', id, step.blob)
    end
    delete('key', key)
end

-- Stores a record as the task's latest step, in place of any with the same key.
function workflow.put_step(id, key, step)
    local earlier = workflow.get_step(key)
    if earlier and earlier.blob ~= step.blob then
        workflow.delete_step(id, key)
    end

    step.seq = next_seq()
    step.at = wall
    put('key', key, workflow.encode_step(step))
end

-- Gives a task its tail, and lists it as long, in the order of `seq`. See src/workflow/long.rs.
function workflow.mark_long(key, id, seq, keep)
    local tail = {targets = table.concat(keep, '\n'), ends = 0, total = 0, blob = ''}
    workflow.put_step(id, workflow.step_key(id, 'tail', ''), tail)
    local listed = key_kinds.LongTask.prefix .. pad(seq) .. '/' .. key .. '/' .. id
    put('key', listed, {key = '', digest = '', expires = limits.NEVER})
end

-- Deletes a task's steps, apart from those that are named in `keep`, or leaves them all behind a tail.
function workflow.forget_steps(key, id, seq, keep)
    if #workflow.list_steps(limits.STEPS_AT_ONCE + 2, id) > limits.STEPS_AT_ONCE + 1 then
        return workflow.mark_long(key, id, seq, keep)
    end
    for _, step_key in ipairs(workflow.list_except(keep, id)) do
        workflow.delete_step(id, step_key)
    end
end

-- Saves a step of a claimed task. Returns the reply, or nil and a refusal, in which case nothing has changed.
function workflow.save_step(actor, request)
    local key, record, refusal
    if request.is_late then
        key, record, refusal = cleanups.require_stopping_claim(request.id, request.token)
    else
        key, record, refusal = task.require_claim_by(actor, request.id, request.token)
    end
    if refusal then
        return nil, refusal
    end

    local step_key = workflow.step_key(record.id, request.kind, request.name)
    local earlier = workflow.get_step(step_key)
    if request.kind == 'step' and earlier then
        return nil, {policy = {policy = 'key_reused', about = 'step/' .. request.name}}
    end

    local ends = request.timeout and now + request.timeout or limits.NEVER
    workflow.put_step(record.id, step_key, {
        targets = earlier and earlier.targets or '', ends = ends, total = request.total, blob = request.blob or '',
        took = earlier and request.blob and math.max(0, wall - earlier.at) or request.took,
        ends_at = request.timeout and wall + request.timeout, fingerprint = request.fingerprint,
    })
    if request.kind == 'sleep' and request.total > 0 and request.blob then
        workflow.record_reading(record.id, request.messages_read)
    end

    if request.blob and not request.is_late then
        if record.status ~= 'in_progress' then
            record = take('task', key)
            record.status = 'in_progress'
            put('task', key, record)
        end

        -- The task is always written, because the event has to name it. Nothing is derived from its crashes, so the
        -- record can change in place, and stay unpacked for the next step.
        local slot = find_cached('task', key)
        unpacked.forget(slot)
        -- A task that gets further each time isn't what's killing its workers.
        slot.record.crashes = 0
        slot.is_kept = true
        if not slot.is_dirty then
            slot.is_dirty = true
            dirty[#dirty + 1] = slot
        end
    end
    return {['until'] = ends}
end

-- The call log

-- Updates the log for a manual retry, which starts the count of attempts again.
function workflow.reopen_calls(id, resume)
    local log = key_table.get(key_kinds.CallLog, id) or resume and {}
    if log then
        log.continued_call, log.refused_call, log.is_resumed, log.reaction = log.refused_call, nil, resume, nil
        log.reopened, log.ended_by, log.refunded_attempts = log.ended_by, {}, 0
        key_table.put(key_kinds.CallLog, id, log, limits.NEVER)
    end
end

function workflow.delete_call_log(id)
    local log = key_table.get(key_kinds.CallLog, id)
    if log then
        delete_blob('task', id, log.blob)
        delete('key', key_kinds.CallLog.prefix .. id)
    end
end

-- Messages

function workflow.letter_name(id, number)
    return id .. '/' .. format_int(number)
end

function workflow.letter_key(id, key)
    return key_kinds.LetterKey.prefix .. id .. '/' .. key
end

-- Records how many messages a task has read, or that only its steps can tell.
function workflow.record_reading(id, read)
    local mailbox = key_table.get(key_kinds.Mailbox, id)
    if mailbox then
        mailbox.read, mailbox.read_seq = read, state.seq
        key_table.put(key_kinds.Mailbox, id, mailbox, limits.NEVER)
    end
end

function workflow.delete_messages(id)
    local mailbox = key_table.get(key_kinds.Mailbox, id)
    if not mailbox then
        return
    end

    for number = 1, mailbox.sent do
        local name = workflow.letter_name(id, number)
        local letter = key_table.get(key_kinds.Letter, name)
        if letter then
            if letter.key then
                delete('key', workflow.letter_key(id, letter.key))
            end
            delete_blob('task', id, letter.blob)
            delete('key', key_kinds.Letter.prefix .. name)
        end
    end
    delete('key', key_kinds.Mailbox.prefix .. id)
end

-- Waits

function workflow.wait_key(key)
    return key_kinds.Wait.prefix .. key
end

-- Returns the wait that a task is parked in, or nil.
function workflow.load_parking(key, record)
    local stored = record.status == 'scheduled' and get('key', workflow.wait_key(key))
    if stored and stored.expires == record.retry_at then
        return {step_key = stored.key, offset = tonumber(stored.digest) or 0}
    end
end

-- Returns whether a subtask may still run, given that none of the earlier ones in its step can, and how many other
-- tasks that took to find out.
function workflow.may_still_run(key)
    local subtask = get('task', key)
    if not subtask or subtask.status ~= 'blocked' then
        return subtask and not FINAL_STATUSES[subtask.status], 0
    elseif subtask.lost then
        return false, 0
    end

    -- A task only counts its own lost dependencies, so look at the blocked tasks that it depends on too.
    local blocked = {key}
    local visited, reads = 0, 0
    while visited < #blocked and reads < limits.WAIT_READS do
        visited = visited + 1
        for _, entry in ipairs(scan_under(limits.DEPENDENCIES, 'needs', blocked[visited])) do
            reads = reads + 1
            local dependency_key = string.match(entry[#entry], '^[^/]*')
            local dependency = get('task', dependency_key)

            if dependency and dependency.status == 'blocked' then
                if dependency.key == subtask.key or dependency.lost then
                    return false, reads
                elseif not contains(blocked, dependency_key) then
                    blocked[#blocked + 1] = dependency_key
                end
            end
        end
    end
    return true, reads
end

-- Returns the lease time at which a wait times out, by whichever clock gets there first.
function workflow.end_time(step)
    return step.ends_at and math.min(step.ends, now + math.max(0, step.ends_at - wall)) or step.ends
end

-- Returns when to check a wait again, or nil if it's over.
function workflow.find_next_check(parking)
    local step = workflow.get_step(parking.step_key)
    local id, kind = string.match(parking.step_key, '^%l+/(%x+)/(%l+)/')
    local ends = step and workflow.end_time(step)
    if not step or ends <= now then
        return nil
    elseif kind == 'sleep' and step.total > 0 then
        local letter = get('key', key_kinds.Letter.prefix .. workflow.letter_name(id, step.total))
        return not letter and math.min(ends, now + limits.DURATION) or nil
    elseif kind == 'sleep' and ends < limits.NEVER then
        return ends
    end

    local reads = 0
    while parking.offset < #step.targets do
        if reads >= limits.WAIT_READS then
            return now + 1
        end

        local key = string.match(step.targets, '^[^,]*', parking.offset + 1)
        local is_open, other_reads = false, 0
        if kind == 'approval' then
            local record = get('approval', key)
            is_open = record and record.status == 'pending'
        else
            is_open, other_reads = workflow.may_still_run(key)
        end

        if is_open then
            -- Pausing for as long as the wait has lasted doubles the pause each time.
            local pause = math.min(math.max(wall - step.at, limits.RECHECK_FIRST), limits.RECHECK_MOST)
            local time = now + pause
            return math.min(ends, time - time % limits.RECHECK_BATCH)
        end
        reads = reads + 1 + other_reads
        parking.offset = parking.offset + #key + 1
    end
end

-- Returns a task to the queue if its wait is over, and otherwise makes sure that it will be checked again. Returns its
-- status.
function workflow.check_wait(key, record, parking)
    local check_at = workflow.find_next_check(parking)
    if not check_at then
        key_table.delete_if_stored(workflow.wait_key(key))
        record.retry_at = nil
        task.set_note(record, nil)
        return task.enqueue(key, record)
    end

    -- A check that's already scheduled will do, so that a parent isn't rewritten for each of its subtasks.
    local is_scheduled = record.retry_at and now < record.retry_at and record.retry_at <= check_at
    if not is_scheduled then
        record.retry_at = check_at
    end
    local wait = {key = parking.step_key, digest = format_int(parking.offset), expires = record.retry_at}
    put('key', workflow.wait_key(key), wait)
    return is_scheduled and 'scheduled' or task.enqueue(key, record)
end

-- Checks whether a task's wait is over. Returns false if the task isn't waiting.
function workflow.recheck(key)
    local record = get('task', key)
    local parking = record and workflow.load_parking(key, record)
    if parking then
        workflow.check_wait(key, copy('task', record), parking)
    end
    return parking ~= nil
end

-- Makes a waiting task look at all of its subtasks again, because one of them may run after all.
function workflow.rewind(key)
    local wait = get('key', workflow.wait_key(key))
    if wait then
        put('key', workflow.wait_key(key), {key = wait.key, digest = '0', expires = wait.expires})
    end
end

-- Cancellation

-- Cancels the request of an approval step, if it's pending.
function workflow.cancel_request(step_key)
    for key in string.gmatch(workflow.targets(step_key), '[^,]+') do
        local record = edit('approval', key)
        if record and record.status == 'pending' then
            approval.decide(key, record, 'cancelled')
            put('approval', key, record)
        end
    end
end

-- Cancels what a task has started, except in the steps named in `keep`. `fate` says what happened to the task.
function workflow.cancel_outstanding(key, id, fate, keep)
    for _, step_key in ipairs(workflow.list_except(keep, id, 'approval')) do
        workflow.cancel_request(step_key)
    end

    local list_key = key_kinds.Cancellation.prefix .. key .. '/' .. fate
    local lists = {workflow.targets(list_key)}
    for _, step_key in ipairs(workflow.list_except(keep, id, 'subtasks')) do
        lists[#lists + 1] = workflow.targets(step_key)
    end

    local reason = 'cancelled because its parent task ' .. key .. ' was ' .. fate
    task.cancel_list(list_key, table.concat(lists), reason)
end

-- Retries a task without its call log, and with only the steps named in `keep`. Returns the reply and its full ID.
function workflow.start_over(typed_id, keep)
    require_principal()
    local key, record = resolve('task', typed_id)
    if not task.is_retriable(record) and not task.is_parked(record) and not workflow.load_parking(key, record) then
        task.wrong_state(key, record, 'waiting, failed, cancelled or dead')
    end
    task.require_latest(key, record)

    key_table.delete_if_stored(workflow.wait_key(key))
    workflow.cancel_outstanding(key, record.id, 'restarted', keep)
    workflow.forget_steps(key, record.id, record.seq, keep)
    workflow.delete_call_log(record.id)
    workflow.record_reading(record.id, nil)
    task.outdate_run(key)

    record.retry_at = nil
    return {key = key, status = task.requeue(key, record)}, record.id
end

-- Cues, which the rules for tasks and approvals leave for later in the same transaction

function workflow.abandon(key)
    local record = edit('task', key)
    -- The note says what it was waiting for. A task that was completed by hand may have been given another.
    if key_table.delete_if_stored(workflow.wait_key(key)) and task.is_retriable(record) then
        record.note = nil
        put('task', key, record)
    end
    workflow.cancel_outstanding(key, record.id, record.status, {})
end

-- Records a manual retry among a task's steps, so that its handler repeats a wait that went badly.
function workflow.record_retry(key, resume)
    local record = get('task', key)
    local parent = workflow.origin_task(record)
    if parent then
        workflow.rewind(parent)
    end

    local id = record.id
    workflow.reopen_calls(id, resume)
    if workflow.list_steps(1, id)[1] then
        key_table.delete_if_stored(key_kinds.Cancellation.prefix .. key .. '/cancelled')
        workflow.put_step(id, workflow.step_key(id, 'retry', ''), {targets = '', ends = 0, total = 0, blob = ''})
    end
end

function workflow.record_resume(key)
    workflow.record_retry(key, true)
end

-- Arranges for `handle` to be called with a task's key.
function workflow.cue(handle, key)
    local cues = workflow.cues or {}
    local last = cues[#cues]
    if not last or last.handle ~= handle or last.key ~= key then
        cues[#cues + 1] = {handle = handle, key = key}
    end
    workflow.cues = cues
end

-- Has the task that created a subtask or an approval check its wait.
function workflow.cue_origin(record)
    local key = workflow.origin_task(record)
    if key then
        workflow.cue(workflow.recheck, key)
    end
end

-- Handles the cues, and any that this leads to.
function workflow.follow_cues()
    while workflow.cues and workflow.cues[1] do
        local cue = table.remove(workflow.cues, 1)
        if get('task', cue.key) then
            -- The rule may have added a claim to a wait queue that was empty.
            task.empty_queues = {}
            cue.handle(cue.key)
        end
    end
end
