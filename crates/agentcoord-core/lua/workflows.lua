-- workflows: saved steps, waits, and the cancellation of what a task has started. Mirrors src/machine/workflow/.

-- Steps, which are stored as src/workflow/record.rs describes

function workflow.step_key(id, kind, name)
    return id .. '/' .. kind .. '/' .. name
end

function workflow.step_name(step_key)
    return string.match(step_key, '^[^/]*/[^/]*/(.*)$')
end

-- Returns the keys of up to `limit` of a task's steps. `kind` is optional.
function workflow.list_steps(limit, id, kind)
    local start = join('step', kind and id .. '/' .. kind or id)
    local keys = scan_unsplit(start .. '/', start .. '0', limit)
    for i = 1, #keys do
        keys[i] = string.sub(keys[i], #'step\0' + 1)
    end
    return keys
end

-- Returns whether earlier runs of a task have left anything to replay.
function workflow.has_history(id)
    return get('key', key_kinds.CallLog.prefix .. id) ~= nil or workflow.list_steps(1, id)[1] ~= nil
end

-- Notes that a task has something to replay, and to delete along with it.
function workflow.record_history(key, record)
    if not record.has_history then
        update_task(key, 'has_history', true)
    end
end

-- Returns the keys of a task's steps, apart from those that are named in `keep`. `kind` is optional.
function workflow.list_except(keep, id, kind)
    local keys, is_kept = {}, {}
    for _, name in ipairs(keep) do
        is_kept[name] = true
    end
    for _, key in ipairs(workflow.list_steps(limits.STEPS_AT_ONCE + 1, id, kind)) do
        if not is_kept[workflow.step_name(key)] then
            keys[#keys + 1] = key
        end
    end
    return keys
end

-- Returns the short IDs of a step's approval or subtasks, each followed by a comma.
function workflow.targets(key)
    local step = get('step', key)
    return step and step.targets or ''
end

-- Deletes a step along with its value.
function workflow.delete_step(id, key)
    local step = get('step', key)
    if step and step.blob ~= '' then
        delete_blob('task', id, step.blob)
    end
    delete('step', key)
end

-- Stores a record as the task's latest step, in place of any with the same key.
function workflow.put_step(task_key, id, key, step)
    step.task, step.seq, step.at = task_key, next_seq(), wall
    step.total, step.took, step.blob, step.targets = step.total or 0, step.took or 0, step.blob or '', step.targets or ''

    local earlier = get('step', key)
    if earlier and earlier.blob ~= step.blob then
        workflow.delete_step(id, key)
    end
    put('step', key, step)
end

-- Deletes a task's steps, apart from those that are named in `keep`, and returns true. If there are too many, it hides
-- them behind a tail instead. See src/workflow/long.rs.
function workflow.forget_steps(key, id, keep)
    if #workflow.list_steps(limits.STEPS_AT_ONCE + 2, id) > limits.STEPS_AT_ONCE + 1 then
        workflow.put_step(key, id, workflow.step_key(id, 'tail', ''), {kept = keep[1] and keep})
        return false
    end
    for _, step_key in ipairs(workflow.list_except(keep, id)) do
        workflow.delete_step(id, step_key)
    end
    return true
end

-- Saves a step of a claimed task. Returns the reply, or nil and a refusal, in which case nothing has changed.
function workflow.save_step(actor, request)
    local key, record, refusal
    if request.is_late then
        key, record, refusal = cleanups.require_stopping_claim(request.id, request.token)
    else
        -- The start of an ID is nearly always its task's key, which is much quicker to look up.
        local short_id = string.sub(request.id, 1, limits.SHORT_ID)
        record = get('task', short_id)
        local id = record and record.id == request.id and short_id or request.id
        key, record, refusal = task.require_claim_by(actor, id, request.token)
    end
    if refusal then
        return nil, refusal
    end

    local step_key = workflow.step_key(record.id, request.kind, request.name)
    local earlier = get('step', step_key)
    if request.kind == 'step' and earlier then
        return nil, {policy = {policy = 'key_reused', about = 'step/' .. request.name}}
    end

    local lease_end = request.timeout and now + request.timeout
    workflow.put_step(key, record.id, step_key, {
        task = key, seq = 0, at = 0, total = request.total, blob = request.blob, targets = earlier and earlier.targets,
        took = earlier and request.blob and math.max(0, wall - earlier.at) or request.took,
        identity = request.identity, lease_end = lease_end, wall_end = lease_end and wall + request.timeout,
    })

    -- A task that gets further each time isn't what's killing its workers.
    local makes_progress = request.blob and not request.is_late and (record.status ~= 'in_progress' or record.crashes > 0)
    local reads = request.blob and request.kind == 'receive' and record.messages_read ~= request.messages_read
    if makes_progress or reads or not record.has_history then
        record = take('task', key)
        record.has_history = true
        if makes_progress then
            record.status, record.crashes = 'in_progress', 0
        end
        if reads then
            record.messages_read = request.messages_read
        end
        put('task', key, record)
    end
    return {['until'] = lease_end or limits.NEVER}
end

-- The call log

-- Updates the log for a manual retry, which starts the count of attempts again.
function workflow.reopen_calls(id, resume)
    local log = key_table.get(key_kinds.CallLog, id) or resume and {}
    if log then
        log.continued_call, log.refused_call, log.is_resumed, log.reaction = log.refused_call, nil, resume, nil
        log.reopened, log.ended_by, log.refunded_attempts = log.ended_by, {}, 0
        log.has_unnamed_reaction = false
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

function workflow.delete_messages(record)
    for number = 1, record.messages_sent do
        local name = workflow.letter_name(record.id, number)
        local letter = get('letter', name)
        if letter then
            delete_blob('task', record.id, letter.blob)
            delete('letter', name)
        end
    end
end

-- Waits

-- Returns the step at which a task is waiting, and its kind.
function workflow.find_step(record)
    local wait = record.wait
    if wait then
        -- A cause is the kind's name, or a table with that as its only key.
        local kind = type(wait.cause) == 'table' and next(wait.cause) or wait.cause
        return get('step', workflow.step_key(record.id, kind, wait.step)), kind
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
                local is_sibling = dependency.parent == subtask.parent and dependency.parent_step == subtask.parent_step
                if is_sibling or dependency.lost then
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
    return step.lease_end and math.min(step.lease_end, now + math.max(0, (step.wall_end or limits.NEVER) - wall))
        or limits.NEVER
end

-- Returns when to check a wait again, or nil if it's over. Moves the task's offset past the targets that have ended.
function workflow.find_next_check(record)
    local step, kind = workflow.find_step(record)
    local ends = step and workflow.end_time(step)
    if not step or ends <= now then
        return nil
    elseif kind == 'receive' then
        return (record.messages_sent or 0) < step.total and math.min(ends, now + limits.DURATION) or nil
    elseif kind == 'sleep' and ends < limits.NEVER then
        return ends
    end

    local reads, offset = 0, record.wait_offset or 0
    while offset < #step.targets do
        if reads >= limits.WAIT_READS then
            return now + 1
        end

        local key = string.match(step.targets, '^[^,]*', offset + 1)
        local is_open, other_reads = false, 0
        if kind == 'approval' then
            local request = get('approval', key)
            is_open = request and request.status == 'pending'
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
        offset = offset + #key + 1
        record.wait_offset = offset
    end
end

-- Returns a task to the queue if its wait is over, and otherwise makes sure that it will be checked again. Returns its
-- status.
function workflow.check_wait(key, record)
    local offset = record.wait_offset
    local check_at = workflow.find_next_check(record)
    if not check_at then
        task.end_wait(record)
        record.retry_at = nil
        return task.enqueue(key, record)
    end

    -- A check that's already scheduled will do.
    if record.retry_at and now < record.retry_at and record.retry_at <= check_at then
        if record.wait_offset ~= offset then
            put('task', key, record)
        end
        return 'scheduled'
    end

    record.retry_at = check_at
    return task.enqueue(key, record)
end

-- Checks whether a task's wait is over. Returns false if the task isn't waiting.
function workflow.recheck(key)
    local record = get('task', key)
    if not record or not record.wait then
        return false
    end
    workflow.check_wait(key, copy('task', record))
    return true
end

-- Makes a waiting task look at all of its subtasks again, because one of them may run after all.
function workflow.rewind(key)
    local record = get('task', key)
    if record and record.wait_offset then
        update_task(key, 'wait_offset', nil)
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
    local list = get('key', list_key)
    local lists = {list and list.key or ''}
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
    if not task.is_retriable(record) and not task.is_parked(record) and not record.wait then
        task.wrong_state(key, record, 'waiting, failed, cancelled or dead')
    end
    task.require_latest(key, record)

    -- The handler may build idempotency keys from its task's ID, and a service would still know the old ones.
    if not keep[1] and (task.may_be_undone(record) or task.find_undone(key, record)) then
        record.renewed_id = string.sub(record.id, 1, #(record.renewed_id or key) + 1)
    end

    workflow.cancel_outstanding(key, record.id, 'restarted', keep)
    workflow.forget_steps(key, record.id, keep)
    workflow.delete_call_log(record.id)
    task.outdate_run(key)

    record.retry_at = nil
    record.messages_read = nil
    -- A retry from a step gets a new call log.
    record.has_history = true
    return {key = key, status = task.requeue(key, record)}, record.id
end

-- Cues, which the rules for tasks and approvals leave for later in the same transaction

function workflow.abandon(key)
    local record = get('task', key)
    if record.has_history then
        workflow.cancel_outstanding(key, record.id, record.status, {})
    end
end

-- Records a manual retry among a task's steps, so that its handler repeats a wait that went badly.
function workflow.record_retry(key, resume)
    local record = get('task', key)
    if record.parent then
        workflow.rewind(record.parent)
    end

    local id = record.id
    workflow.reopen_calls(id, resume)
    if workflow.list_steps(1, id)[1] then
        key_table.delete_if_stored(key_kinds.Cancellation.prefix .. key .. '/cancelled')
        workflow.put_step(key, id, workflow.step_key(id, 'retry', ''), {})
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
    if record.parent then
        workflow.cue(workflow.recheck, record.parent)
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
