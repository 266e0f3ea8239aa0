-- tasks: the task lifecycle. Mirrors src/machine/task/mod.rs.

-- Filled in by the files with the same names.
local groups, pauses, cleanups, reruns = {}, {}, {}, {}

-- The rules pass a reason on without reading it. One that's 'plain' isn't stored.
function task.set_reason(record, reason)
    record.reason = reason ~= 'plain' and reason or nil
end

function task.set_note(record, note, reason)
    record.note = note
    task.set_reason(record, reason)
end

function task.end_wait(record)
    record.wait, record.wait_topics = nil, nil
end

-- The options of a task that has none.
task.NO_OPTIONS = {}
-- The options that become the fields with the same names.
task.KEPT_OPTIONS = {'definition', 'cleanup', 'cleanup_attempts', 'trace_context', 'fingerprint', 'is_key_generated'}

-- Turns a new task's delay into a start time.
function task.resolve_delay(new)
    if new.delay then
        new.not_before = math.min(wall + new.delay, limits.NEVER)
    end
end

-- Stores a new task, whether or not its idempotency key has been used before. Returns its short ID. If it's a
-- rerun, `holder` is the task that had the key.
function task.insert(new, created_by, options, holder)
    local key = allocate_key('task', new.id)
    options = options or task.NO_OPTIONS
    if options.replace then
        groups.replace_tasks(options.group, key, created_by)
    end

    local record = copy('task', new)
    record.status = 'pending'
    record.attempt = 0
    record.max_attempts = new.max_attempts or limits.MAX_ATTEMPTS
    record.has_default_attempts = not new.max_attempts or nil
    record.crashes = 0
    record.seq = next_seq()
    record.created_by = created_by
    record.created_at = wall
    for _, field in ipairs(task.KEPT_OPTIONS) do
        if options[field] then
            record[field] = options[field]
        end
    end
    if options.queue_rerun then
        record.is_unclaimed = true
    end
    if options.group then
        groups.enroll(record, options)
    end

    if new.depends_on[1] then
        task.link_dependencies(key, record, new.depends_on)
    end
    if holder then
        for _, failed in ipairs(reruns.follow(holder, key, record)) do
            reruns.supersede_if_failed(failed, created_by)
        end
    end
    task.enqueue(key, record)
    return key
end

-- Creates a task unless its key finds one. Returns the reply, and whether the request only repeats an earlier one.
function task.create(new, created_by, options, guards_old_keys)
    task.resolve_delay(new)
    local queues = options and options.queue_rerun
    local holder
    if queues or (options and options.rerun) then
        holder = reruns.free_key(new.key, queues, created_by)
    end

    local idempotency_key = new.key and key_kinds.TaskKey.prefix .. new.key
    local existing = new.key and task.find_by_key(new, guards_old_keys)
    if existing then
        return {key = existing.key, duplicate = true}, true
    end

    local is_merged = holder and queues and reruns.merge(holder, new, options, created_by) or false
    local key = is_merged and holder or task.insert(new, created_by, options, holder)
    put_key_record(idempotency_key, key, new.digest, limits.KEY_TTL)
    return {key = key, duplicate = is_merged}
end

-- Releases a claim and its owner's locks, but keeps the holder's name.
function task.release_claim(key, record)
    if record.token then
        if record.session then
            lock.release_claim_locks(record.session, key, record.token)
        end
        record.session, record.token, record.ticket, record.claimed_at = nil, nil, nil, nil
    end
    if not record.is_plain then
        record.deadline, record.offer = nil, nil
    end
end

-- Ends a claim. The task keeps its place in the queue.
function task.end_claim(key, record)
    task.release_claim(key, record)
    record.agent, record.name = nil, nil
end

-- Moves a task to a terminal state. It keeps its last holder's name, but the claim is released and nothing more is due.
function task.finish_task(key, record, status)
    -- Cancelling a failed task only gives up on it.
    local needs_cleanup = status ~= 'completed' and record.cleanup and not FINAL_STATUSES[record.status]
    local stopping = status == 'cancelled' and record.token or nil

    task.release_claim(key, record)
    record.status = status
    rawset(record, 'completed_at', wall)
    if record.is_plain then
        return put('task', key, record)
    end

    local held_group = record.holds_group and record.ending.group
    if held_group or record.search or record.retry_at or record.wait then
        record.holds_group, record.search, record.retry_at, record.retry_wall = nil, nil, nil, nil
        task.end_wait(record)
    end
    workflow.cue_wait(workflow.check_wait, 'subtasks', record)
    if record.is_chat then
        workflow.cue(workflow.pass_on_unread, key)
    end

    local member = record.membership
    if member then
        -- Finished tasks are listed in the order in which they were created.
        record.seq = member.seq
    end

    put('task', key, record)
    if needs_cleanup then
        cleanups.follow_ending(key, record, stopping)
    end
    if record.successor then
        reruns.release_successor(key, record)
    end
    if record.has_dependents then
        task.update_dependents(key)
    end
    if held_group then
        groups.fill_places(held_group)
    end
    if member and not (status == 'cancelled' and groups.keep_place_while_stopping(member.group, key)) then
        groups.free_place(key, member)
    end
end

-- Takes a task out of the line that it's held in, and returns whether there was one. Doesn't put the task.
function task.leave_line(record)
    local was_held = record.is_in_line or record.paused_by
    record.is_in_line, record.paused_by = nil, nil
    return was_held
end

-- Enqueues a task and returns its state: blocked if it's waiting for dependencies, scheduled if it's waiting for its
-- start time or backing off, and otherwise ready, unless its group or a pause holds it back.
function task.enqueue(key, record)
    local start_at = record.not_before and record.not_before > wall and record.not_before
    local retry_at = record.retry_at
    -- A backoff is dropped once it has ended, or if the task has to wait longer for its start time anyway.
    if retry_at and retry_at <= now + (start_at and start_at - wall or 0) then
        retry_at, record.retry_at = nil, nil
    end
    if not retry_at and (record.retry_wall or record.wait) then
        record.retry_wall = nil
        task.end_wait(record)
    end

    if record.waits_for then
        record.status = 'blocked'
    elseif start_at or retry_at then
        record.status = 'scheduled'
        -- The leader is asleep until the earliest deadline that it knew about.
        if (start_at and start_at < state.next_calendar) or (retry_at and retry_at < state.next_due) then
            wake('leader')
        end
    elseif record.membership then
        return groups.join(key, record, record.membership)
    else
        return task.make_ready(key, record)
    end

    return task.wait_outside(key, record)
end

-- Stores a task that's blocked or scheduled, and returns its status.
function task.wait_outside(key, record)
    local status, member = record.status, record.membership
    put('task', key, record)
    if member and member.limit > 1 and not groups.keep_place_while_stopping(member.group, key) then
        groups.free_place(key, member)
    end
    return status
end

function task.delete_description(record)
    delete_blob('task', not record.text and record.input_id or record.id, record.text or 'description')
end

-- Deletes a task's input and its description.
function task.delete_texts(record)
    if record.has_description then
        task.delete_description(record)
    end
    if record.input_size then
        delete_blob('task', record.input_id or record.id, 'input')
    end
end

-- Points a task at the description that's stored under `name`, or at none, and deletes its old one.
function task.replace_description(record, name)
    if record.has_description and record.text ~= name then
        task.delete_description(record)
    end
    record.has_description = name and true
    record.text = name
end

-- Puts a task that was edited, and returns the reply. With new tags, a pending task may match a waiting claim.
function task.put_edited(key, record)
    local status = record.status
    if task.leave_line(record) then
        status = task.enqueue(key, record)
    elseif status == 'pending' then
        status = task.make_ready(key, record)
    else
        put('task', key, record)
    end
    return {key = key, status = status}
end

function task.wrong_state(key, record, expected)
    refuse({wrong_state = {noun = 'task', id = key, actual = record.status, expected = expected}})
end

-- Returns the holder of a task. A finished task keeps the name of its last holder, but has no holder.
function task.holder_name(record)
    return record.session and record.name
end

-- Returns the task (read-only) if this exact claim by the actor still holds it. Otherwise returns a refusal as the
-- third value.
function task.require_claim_by(actor, id, token)
    local key, record = find('task', id)
    if not key then
        return nil, nil, {not_found = {noun = 'task', id = normalize_id(id)}}
    end
    if record.token ~= token or record.session ~= actor.id then
        return nil, nil, {stale = {noun = 'task', id = key, owner = task.holder_name(record), current = record.token}}
    end
    return key, record
end

-- Returns the task if this exact claim by the acting session still holds it.
function task.require_claim(id, token)
    local key, record, refusal = task.require_claim_by(require_actor(), id, token)
    if refusal then
        refuse(refusal)
    end
    return key, copy('task', record)
end

-- Handles a task that's due: its claim or offer has expired, its start time has come, or it still has to be offered to
-- more waiting claims.
function task.handle_due(key)
    local record = edit('task', key)
    if not record then
        return
    end

    if record.search then
        return task.hand_over_task(key, record)
    end
    if record.status == 'scheduled' then
        task.enqueue(key, record)
        return
    end

    if extend_offer(record) then
        return put('task', key, record)
    end

    -- A worker sends a heartbeat just before a lease ends, to show that it hasn't died.
    local has_timed_out = record.session and record.deadline
        and last_heartbeat(record.session) + limits.TIMEOUT_WINDOW >= record.deadline

    if record.offer and record.ticket then
        task.suspend_waiter(record.ticket)
    elseif record.ticket then
        -- The holder is notified under its claim's ticket.
        wake(record.ticket)
    end
    task.handle_crash(key, has_timed_out and task.TIMED_OUT or 'its lease ended')
end
