-- retries: failed and lost attempts. Mirrors src/machine/task/retry.rs, parked.rs and unsafe_retry.rs.

task.DEFAULT_BACKOFF = {first = limits.BACKOFF_FIRST, most = limits.BACKOFF_MOST, jitter = limits.BACKOFF_JITTER}

task.TIMED_OUT = 'timed out: its lease ended while it was still running'

-- Returns the backoff after a failed attempt. `chance`, from 0 to 1,000, selects the jitter.
function task.pause(backoff, attempt, chance)
    local doubled = backoff.first * 2 ^ math.min(math.max(0, attempt - 1), 40)
    local pause = math.min(doubled, backoff.most)
    local spread = math.floor(pause * backoff.jitter / 100)
    return pause - spread + math.floor(2 * spread * chance / 1000)
end

-- Records why an attempt failed. Changes the task's record, but doesn't put it.
function task.record_failure(key, record, reason, crashed)
    record.failed_attempts = (record.failed_attempts or 0) + 1
    insert('failed_attempt', key .. '/' .. format_int(record.failed_attempts), {
        at = wall, attempt = record.attempt, reason = reason, crashed = crashed, agent = record.agent,
        name = record.name, is_timeout = crashed and reason == task.TIMED_OUT or nil,
    })
end

-- An offer that hasn't been confirmed never runs, and a stopping worker is killed when its platform runs out of patience.
-- A worker may also claim a task that has crashed before only to put it back until it can run alone, so it says when it
-- really starts one.
function task.may_be_to_blame(record)
    if record.offer then
        return false
    end
    local pulse = record.session and get('pulse', record.session)
    if not (pulse and pulse.worker) then
        return true
    end

    local is_unstarted = record.crashes > 0 and record.status == 'claimed'
    return not is_unstarted and not pulse.worker.report.is_stopping
end

-- Handles a task that has lost its worker. It returns to its place in the queue immediately, or is dead if this has
-- happened too often. It doesn't count as a crash if the task can't be to blame, or if a person evicted the agent.
function task.handle_crash(key, reason, evicted)
    local record = edit('task', key)
    if not record then
        return
    end

    local may_be_to_blame = task.may_be_to_blame(record)
    if may_be_to_blame then
        task.record_failure(key, record, reason, true)
        record.crashes = record.crashes + (evicted and 0 or 1)
    end
    record.attempt = math.max(0, record.attempt - 1)

    if not may_be_to_blame or record.crashes < limits.MAX_CRASHES then
        task.end_claim(key, record)
        return task.make_ready(key, record)
    end

    record.error = reason == task.TIMED_OUT and reason or 'lost ' .. format_int(record.crashes) .. ' workers'
    task.finish_task(key, record, 'dead')
end

-- Returns whether a task finished without completing, which is when it can be retried by hand.
function task.is_retriable(record)
    return FINAL_STATUSES[record.status] and record.status ~= 'completed'
end

-- Returns whether a task has failed for good, and nobody has given up on it yet.
function task.has_failed(record)
    return record.status == 'failed' or record.status == 'dead'
end

-- Returns an unclaimed task to the queue with a fresh set of attempts, and returns its status.
function task.requeue(key, record, resume)
    cleanups.prepare_retry(key, record)
    task.wait_for_run(key, key, record)

    task.end_claim(key, record)
    record.attempt = 0
    record.crashes = 0
    record.completed_at = nil
    record.error = nil
    task.set_note(record, nil)
    record.unread = nil
    task.end_wait(record)
    -- A resume is noted in its call log.
    record.has_history = record.has_history or resume

    local status = task.enqueue(key, record)
    task.update_dependents(key)
    workflow.cue(resume and workflow.record_resume or workflow.record_retry, key)
    return status
end

-- Keeps a task out of the queue for a while. The caller then enqueues it.
function task.delay_task(record, delay)
    record.retry_at = now + delay
    record.retry_wall = delay > limits.SHORT_DELAY and wall + delay or nil
end

-- Lists a task's parent, that one's parent and so on.
function task.list_ancestors(record)
    local ancestors = {}
    -- A pruned parent's short ID can be reused, so there could be a cycle.
    while #ancestors < limits.WAIT_READS do
        local key = record.parent
        record = key and get('task', key)
        if not record then
            break
        end
        ancestors[#ancestors + 1] = {key = key, record = record}
    end
    return ancestors
end

-- Parked tasks

-- Returns whether a task's failure would start a cleanup: its own, or that of a parent that then fails too.
function task.would_start_cleanup(record)
    if record.cleanup then
        return true
    end
    for _, parent in ipairs(task.list_ancestors(record)) do
        if not FINAL_STATUSES[parent.record.status] and parent.record.cleanup then
            return true
        end
    end
    return false
end

function task.park(key, record)
    task.end_claim(key, record)
    record.status = 'blocked'
    task.set_note(record, nil)
    return task.wait_outside(key, record)
end

-- Unsafe retries. The block keeps its helpers from using up the library's locals.
do
    local function refuse_retry(id, obstacle, other, reaction)
        refuse({unsafe_retry = {id = id, obstacle = obstacle, other = other, reaction = reaction}})
    end

    -- Refuses any retry of a finished task whose key has passed to a newer one. A task that has lost some of its steps
    -- to pruning counts as deleted.
    function task.require_latest(key, record)
        if record.is_being_deleted then
            refuse({not_found = {noun = 'task', id = key}})
        elseif not record.key or not FINAL_STATUSES[record.status] then
            return
        end

        -- A key expires, and can also change hands without a rerun.
        local used = get('key', key_kinds.TaskKey.prefix .. record.key)
            or get('key', key_kinds.KeptTaskKey.prefix .. record.key)
        local newer_key = used and used.key or record.superseded_by
        if not newer_key or newer_key == key then
            return
        end

        -- A successor that was cancelled before it could run supersedes nothing.
        local newer = get('task', newer_key)
        if not (newer and newer.status == 'cancelled' and newer.is_unclaimed and newer.predecessor == key) then
            refuse_retry(key, 'newer_task', newer_key)
        end
    end

    local function get_log(record)
        return key_table.get(key_kinds.CallLog, record.id) or {ended_by = {}}
    end

    -- Returns whether a cleanup or a reaction has followed a task's ending.
    function task.may_be_undone(record, log)
        log = log or get_log(record)
        -- A parked task's last cleanup belongs to an earlier ending.
        return FINAL_STATUSES[record.status] and record.last_cleanup or log.reaction or log.has_unnamed_reaction
    end

    local function has_undone_steps(record, log)
        if not task.may_be_undone(record, log) then
            return false
        end
        -- The other waits do nothing that could be undone.
        return workflow.list_steps(1, record.id, 'step')[1] or workflow.list_steps(1, record.id, 'subtasks')[1]
    end

    local function is_repeated(log, name, is_finished, is_last)
        if log.ended_by[1] then
            return not is_finished or contains(log.ended_by, name)
        elseif log.refused_call then
            return not is_finished and name == log.refused_call
        end
        return not is_finished or is_last
    end

    -- Lists the waits for subtasks that a retry would repeat.
    local function list_repeated_subtasks(record, log)
        if not workflow.list_steps(1, record.id, 'subtasks')[1] then
            return {}
        end

        local waits, last_seq = {}, 0
        for _, kind in ipairs({'step', 'approval', 'subtasks', 'sleep', 'receive'}) do
            for _, step_key in ipairs(workflow.list_steps(limits.STEPS_AT_ONCE, record.id, kind)) do
                local step = edit('step', step_key)
                if not (step.withdrawn_after or (step.identity and step.identity.is_enqueue)) then
                    last_seq = math.max(last_seq, step.seq)
                end
                if kind == 'subtasks' and not step.withdrawn_after then
                    step.name = workflow.step_name(step_key)
                    waits[#waits + 1] = step
                end
            end
        end

        local repeated = {}
        for _, step in ipairs(waits) do
            if is_repeated(log, step.name, step.blob ~= '', step.seq == last_seq) then
                repeated[#repeated + 1] = step
            end
        end
        return repeated
    end

    -- Looks for undone steps in a task, and in the subtasks that retrying it would retry too. Returns that task's key,
    -- and the step that has reacted, if any.
    function task.find_undone(key, record)
        local log = get_log(record)
        if has_undone_steps(record, log) then
            return key, log.reaction
        end

        for _, step in ipairs(list_repeated_subtasks(record, log)) do
            for subtask_key in string.gmatch(step.targets, '[^,]+') do
                local subtask = get('task', subtask_key)
                if subtask and subtask.parent == key and subtask.parent_step == step.name and task.is_retriable(subtask) then
                    local undone, reaction = task.find_undone(subtask_key, subtask)
                    if undone then
                        return undone, reaction
                    end
                end
            end
        end
    end

    -- Refuses a plain retry if it would continue from steps that may have been undone.
    function task.require_intact(key, record)
        local undone, reaction = task.find_undone(key, record)
        if undone then
            refuse_retry(key, undone == key and 'own_steps' or 'subtask', undone, reaction)
        end

        for _, parent in ipairs(task.list_ancestors(record)) do
            local log = get_log(parent.record)
            if task.is_retriable(parent.record) and has_undone_steps(parent.record, log) then
                refuse_retry(key, 'parent', parent.key, log.reaction)
            end
        end
    end
end
