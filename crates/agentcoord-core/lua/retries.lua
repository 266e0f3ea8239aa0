-- retries: failed and lost attempts. Mirrors src/machine/task/retry.rs.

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
        name = record.name,
    })
end

-- An offer that hasn't been confirmed never runs. And a worker may claim a task that has crashed before only to put it
-- back until it can run alone, so it says when it really starts one.
function task.may_have_run(record)
    if record.offer then
        return false
    elseif record.session and record.crashes > 0 and record.status == 'claimed' then
        local pulse = get('pulse', record.session)
        return not (pulse and pulse.worker and pulse.worker.report.marks_restarts)
    end
    return true
end

-- Handles a task that has lost its worker. It returns to its place in the queue immediately, or is dead if this has
-- happened too often. It doesn't count as a crash if the task can't have been running, or if a person evicted the agent.
function task.handle_crash(key, reason, evicted)
    local record = edit('task', key)
    if not record then
        return
    end

    local may_have_run = task.may_have_run(record)
    if may_have_run then
        task.record_failure(key, record, reason, true)
        record.crashes = record.crashes + (evicted and 0 or 1)
    end
    record.attempt = math.max(0, record.attempt - 1)

    if not may_have_run or record.crashes < limits.MAX_CRASHES then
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
function task.requeue(key, record)
    cleanups.prepare_retry(key, record)

    task.end_claim(key, record)
    record.attempt = 0
    record.crashes = 0
    record.completed_at = nil
    record.error = nil
    task.set_note(record, nil)
    record.percent = nil

    local status = task.enqueue(key, record)
    task.update_dependents(key)
    workflow.cue(workflow.record_retry, key)
    return status
end

-- Keeps a task out of the queue for a while. The caller then enqueues it.
function task.delay_task(key, record, delay)
    record.retry_at = now + delay
    if delay > limits.SHORT_DELAY then
        key_table.put(key_kinds.Delay, key, {retry_at = record.retry_at, ends_at = wall + delay}, record.retry_at)
    end
end
