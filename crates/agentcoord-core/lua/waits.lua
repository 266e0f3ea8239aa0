-- waits: notices when a wait's approval or subtasks have ended. Mirrors src/machine/workflow/waits.rs.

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

-- Returns the index entries of what a task's handler has yet to take, as src/workflow/waits.rs describes them.
function workflow.list_arrivals(id)
    return scan_under(limits.TASK_MESSAGES + limits.STEPS_AT_ONCE, 'arrival', id)
end

-- Lets a task know of an arrival. If it's waiting, it returns to the queue, unless that's a message on another topic.
function workflow.announce(key, topic)
    local record = get('task', key)
    if record and record.ticket then
        wake(record.ticket)
    end

    if record and record.wait and (not topic or contains(record.wait_topics or {}, topic)) then
        record = copy('task', record)
        record.retry_at = nil
        task.enqueue(key, record)
    end
end

-- Pauses for as long as the wait has lasted, which doubles the pause each time.
function workflow.recheck_time(since)
    local time = now + math.min(math.max(wall - since, limits.RECHECK_FIRST), limits.RECHECK_MOST)
    return time - time % limits.RECHECK_BATCH
end

function workflow.put_open_wait(key, wait)
    -- The leader is asleep until the earliest deadline that it knew about.
    if wait.check_at and wait.check_at < state.next_due then
        wake('leader')
    end
    put('wait', key, wait)
end

-- Starts to follow a wait's approval or subtasks, unless they're being followed already. Returns the wait's key.
function workflow.follow_targets(task_key, record, kind, name)
    local key = workflow.step_key(task_key, kind, name)
    if not get('wait', key) then
        local check_at = kind == 'subtasks' and workflow.recheck_time(wall) or nil
        workflow.put_open_wait(key, {task = record.id, since = wall, offset = 0, check_at = check_at})
    end
    return key
end

function workflow.delete_wait(key)
    if get('wait', key) then
        delete('wait', key)
    end
end

-- Returns when to check a wait's subtasks again, or nil if none can still run. Moves its offset past the others.
function workflow.find_next_check(wait, targets)
    local reads = 0
    while wait.offset < #targets do
        if reads >= limits.WAIT_READS then
            return now + 1
        end

        local key = string.match(targets, '^[^,]*', wait.offset + 1)
        local is_open, other_reads = workflow.may_still_run(key)
        if is_open then
            return workflow.recheck_time(wait.since)
        end
        reads = reads + 1 + other_reads
        wait.offset = wait.offset + #key + 1
    end
end

-- Ends a wait if its targets have ended, and otherwise makes sure that it will be checked again.
function workflow.check_wait(key)
    local stored = get('wait', key)
    if not stored or stored.ended then
        return
    end
    local task_key, kind, name = string.match(key, '^([^/]*)/([^/]*)/(.*)$')
    local targets = workflow.targets(workflow.step_key(stored.task, kind, name))

    local wait, is_open = copy('wait', stored), nil
    local lease_end, wall_end = now, wall
    if kind == 'approval' then
        local request = get('approval', string.sub(targets, 1, -2))
        is_open, wait.check_at = request and request.status == 'pending', nil
        -- If nothing was running, a later timer may be due by now too.
        if request and request.status == 'expired' then
            lease_end, wall_end = math.min(now, request.deadline), math.min(wall, request.expires_at)
        end
    else
        local check_at = workflow.find_next_check(wait, targets)
        is_open = check_at ~= nil
        -- A check that's already scheduled will do.
        if not (check_at and wait.check_at and now < wait.check_at and wait.check_at <= check_at) then
            wait.check_at = check_at
        end
    end

    if not is_open then
        wait.ended = {next_seq(), lease_end, wall_end}
        put('wait', key, wait)
        workflow.announce(task_key)
    elseif wait.offset ~= stored.offset or wait.check_at ~= stored.check_at then
        workflow.put_open_wait(key, wait)
    end
end

-- Checks a wait again, even if it had ended, because it has more subtasks to wait for. They may be `anywhere` in its
-- list, or else at the end.
function workflow.revive_wait(key, anywhere)
    local wait = edit('wait', key)
    if wait and (wait.ended or (anywhere and wait.offset > 0)) then
        wait.ended, wait.offset = nil, anywhere and 0 or wait.offset
        put('wait', key, wait)
    end
    workflow.check_wait(key)
end

function workflow.rewind(key)
    workflow.revive_wait(key, true)
end
