-- workflows: saved steps, and the cancellation of what a task has started. Mirrors src/machine/workflow/.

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

-- Deletes a step's value, and stops following its targets. Any message that it has taken is unread again.
function workflow.discard_outcome(id, key, step)
    local kind, name = string.match(key, '^[^/]*/([^/]*)/(.*)$')
    if step.blob ~= '' then
        delete_blob('task', id, step.blob)
        if kind == 'receive' and step.total > 0 then
            workflow.mark_read(id, step.total, nil)
        end
    elseif kind == 'approval' or kind == 'subtasks' then
        workflow.delete_wait(workflow.step_key(step.task, kind, name))
    end
end

-- Deletes a step along with its outcome.
function workflow.delete_step(id, key)
    local step = get('step', key)
    if step then
        workflow.discard_outcome(id, key, step)
    end
    delete('step', key)
end

-- Stores a record as the task's latest step, in place of any with the same key.
function workflow.put_step(task_key, id, key, step)
    step.task, step.seq, step.at = task_key, next_seq(), wall
    step.total, step.took, step.blob, step.targets = step.total or 0, step.took or 0, step.blob or '', step.targets or ''

    local earlier = get('step', key)
    if earlier and earlier.blob ~= '' and earlier.blob ~= step.blob then
        delete_blob('task', id, earlier.blob)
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

    local kind, lease_end = request.kind, request.timeout and now + request.timeout
    workflow.put_step(key, record.id, step_key, {
        task = key, seq = 0, at = 0, total = request.total, blob = request.blob, targets = earlier and earlier.targets,
        took = earlier and request.blob and math.max(0, wall - earlier.at) or request.took,
        identity = request.identity, lease_end = lease_end, wall_end = lease_end and wall + request.timeout,
        topic = request.topic,
    })

    local has_targets = kind == 'approval' or kind == 'subtasks'
    if has_targets and request.blob then
        workflow.delete_wait(workflow.step_key(key, kind, request.name))
    elseif has_targets then
        local wait_key = workflow.follow_targets(key, record, kind, request.name)
        -- Otherwise, its subtasks have yet to be created.
        if (earlier and earlier.targets ~= '') or request.total == 0 then
            workflow.cue(workflow.check_wait, wait_key)
        end
    elseif kind == 'receive' and request.blob and request.total > 0 then
        workflow.mark_read(record.id, request.total, true)
    end

    -- A task that gets further each time isn't what's killing its workers.
    local makes_progress = request.blob and not request.is_late and (record.status ~= 'in_progress' or record.crashes > 0)
    if makes_progress or not record.has_history then
        record = take('task', key)
        record.has_history = true
        if makes_progress then
            record.status, record.crashes = 'in_progress', 0
        end
        put('task', key, record)
    end
    return {['until'] = lease_end or limits.NEVER, wall_until = lease_end and wall + request.timeout or limits.NEVER}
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

    local lists = {}
    for i, step_key in ipairs(workflow.list_except(keep, id, 'subtasks')) do
        lists[i] = workflow.targets(step_key)
    end

    local reason = 'cancelled because its parent task ' .. key .. ' was ' .. fate
    workflow.cancel_subtasks(key .. '/' .. fate, table.concat(lists), reason)
end

-- Adds subtasks to the list with this name, and cancels as many of them as it can.
function workflow.cancel_subtasks(name, subtasks, reason)
    local list_key = key_kinds.Cancellation.prefix .. name
    local list = get('key', list_key)
    task.cancel_list(list_key, (list and list.key or '') .. subtasks, reason)
end

function workflow.delete_state(record)
    if record.state_id then
        delete_blob('task', record.id, record.state_id)
        record.state_id = nil
    end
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
    if not keep[1] then
        workflow.delete_state(record)
        record.progress, record.percent = nil, nil
    end
    -- A retry from a step gets a new call log.
    record.has_history = true
    return {key = key, status = task.requeue(key, record)}, record.id
end

-- Cues, which the rules for tasks and approvals leave for later in the same transaction

function workflow.abandon(key)
    local record = get('task', key)
    if record and record.has_history then
        workflow.cancel_outstanding(key, record.id, record.status, {})
    end
end

-- Records a manual retry among a task's steps, so that its handler repeats a wait that went badly.
function workflow.record_retry(key, resume)
    local record = get('task', key)
    if not record then
        return
    end
    workflow.cue_wait(workflow.rewind, 'subtasks', record)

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

-- Arranges for `handle` to be called with a task's or a wait's key.
function workflow.cue(handle, key)
    local cues = workflow.cues or {}
    local last = cues[#cues]
    if not last or last.handle ~= handle or last.key ~= key then
        cues[#cues + 1] = {handle = handle, key = key}
    end
    workflow.cues = cues
end

-- Leaves a cue for the wait that has created a subtask or an approval, if any.
function workflow.cue_wait(handle, kind, record)
    if record.parent then
        workflow.cue(handle, workflow.step_key(record.parent, kind, record.parent_step or record.action_type))
    end
end

-- Handles the cues, and any that this leads to.
function workflow.follow_cues()
    while workflow.cues and workflow.cues[1] do
        local cue = table.remove(workflow.cues, 1)
        -- The rule may have added a claim to a wait queue that was empty.
        task.empty_queues = {}
        cue.handle(cue.key)
    end
end
