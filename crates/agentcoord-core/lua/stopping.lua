-- stopping: makes other tasks wait for a cancelled run that may still be going. Mirrors src/machine/task/stopping.rs.

-- Records that a task is being cancelled in the middle of a run, if a worker is going to say when that has stopped.
function task.begin_stopping(key, record)
    local pulse = record.session and record.token and get('pulse', record.session)
    if pulse and pulse.worker then
        local run = {token = record.token, ends = now + limits.STOP_TIMEOUT}
        key_table.put(key_kinds.Stopping, key, run, run.ends)
    end
end

-- Delays a task while the run of the task `cancelled` is stopping, and returns whether it is. Doesn't put the task.
function task.wait_for_run(cancelled, key, record)
    local run = key_table.get(key_kinds.Stopping, cancelled)
    if not run then
        return false
    end

    record.retry_at = math.max(record.retry_at or 0, run.ends)
    if #run.followers < limits.RUN_FOLLOWERS then
        run.followers[#run.followers + 1] = key
        key_table.put(key_kinds.Stopping, cancelled, run, run.ends)
    end
    return true
end

-- Keeps a stopping run from saving another step, because its task is starting over.
function task.outdate_run(key)
    local run = key_table.get(key_kinds.Stopping, key)
    if run then
        run.is_outdated = true
        key_table.put(key_kinds.Stopping, key, run, run.ends)
    end
end
