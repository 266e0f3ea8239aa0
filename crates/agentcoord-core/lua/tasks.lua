-- tasks: the task lifecycle. Mirrors src/machine/task/mod.rs.

-- Filled in by the files with the same names.
local groups, pauses, cleanups, reruns = {}, {}, {}, {}

-- The reason of a task whose texts are only for people. The rules pass the others on without reading them.
task.PLAIN = 'plain'

function task.set_note(record, note, reason)
    record.note = note
    record.reason = reason or task.PLAIN
end

function task.get_extras(record)
    return key_table.get(key_kinds.Extras, record.id) or {}
end

function task.put_extras(record, extras)
    key_table.put(key_kinds.Extras, record.id, extras, limits.NEVER)
end

-- Returns whether claims without tags skip a task, because it's meant for its definition's handler.
function task.needs_tag(record)
    return record.definition and contains(record.tags, record.definition)
end

-- Records that a task has been claimed. Only a task with a key can have the mark, which saves the others a read.
function task.record_claim(record)
    local extras = record.key and task.get_extras(record)
    if extras and extras.is_unclaimed then
        extras.is_unclaimed = nil
        task.put_extras(record, extras)
    end
end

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
    if options and options.replace then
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
    record.reason = task.PLAIN
    record.has_never_run = true
    record.definition = options and options.definition
    record.has_description = new.has_description or nil
    record.has_payload = new.has_payload or nil
    record.has_dependencies = #new.depends_on > 0 or nil

    task.set_listed(key, record.tags, record.seq, true)
    if options then
        groups.enroll(key, record, options)
        cleanups.keep_options(record.id, options)
    end

    task.link_dependencies(key, record, new.depends_on)
    for _, failed in ipairs(holder and reruns.follow(holder, key, record) or {}) do
        reruns.supersede_if_failed(failed, created_by)
    end
    task.enqueue(key, record)
    return key
end

-- Releases a claim and its owner's locks. The task keeps its place in the queue.
function task.end_claim(key, record)
    if record.session and record.token then
        lock.release_claim_locks(record.session, key, record.token)
    end

    record.session = nil
    record.agent = nil
    record.name = nil
    record.token = nil
    record.ticket = nil
    record.claimed_at = nil
    record.deadline = nil
    record.offer = nil
end

-- Moves a task to a terminal state. It keeps its last holder's name, but the claim is released and nothing more is due.
function task.finish_task(key, record, status)
    -- Cancelling a failed task only gives up on it.
    local needs_cleanup = status ~= 'completed' and not FINAL_STATUSES[record.status]
    local stopping = status == 'cancelled' and record.token or nil

    task.unpark(key, record)
    local name = record.name
    local agent = record.agent
    task.end_claim(key, record)
    record.name = name
    record.agent = agent

    record.search = nil
    record.retry_at = nil
    record.status = status
    record.completed_at = wall
    workflow.cue_origin(record)

    local member = groups.find_membership(record)
    if member then
        -- Finished tasks are listed in the order in which they were created.
        record.seq = member.seq
    end

    put('task', key, record)
    if needs_cleanup then
        cleanups.follow_ending(key, record, member, stopping)
    end
    reruns.release_successor(key, record)

    task.update_dependents(key)
    if cleanups.cleanup_of(record) then
        cleanups.release_group(key, record)
    end

    if member then
        if not member.is_listed then
            groups.add_to_roster('members', member.group, key)
        end
        if member.replaces and task.has_failed(record) then
            groups.add_to_roster('outside', member.group, key)
        elseif groups.may_wait_outside(record, member) then
            groups.remove_from_roster('outside', member.group, key)
        end
        if not (status == 'cancelled' and groups.keep_place_while_stopping(member.group, key)) then
            groups.free_place(key, member)
        end
    end
end

-- Takes a task out of the line that it's held in, and returns whether there was one. Doesn't put the task.
function task.leave_line(key, record)
    local hold = lines.find_hold(record)
    if not hold then
        return false
    elseif hold == 'group' then
        groups.leave_line(key, record)
    else
        pauses.leave_line(key, record)
    end
    task.set_note(record, nil)
    return true
end

-- Enqueues a task and returns its state: blocked if it's waiting for dependencies, scheduled if it's waiting for its
-- start time or backing off, and otherwise ready, unless its group or a pause holds it back.
function task.enqueue(key, record)
    local member = groups.find_membership(record)
    local start_at = record.not_before and record.not_before > wall and record.not_before
    local earliest = now + (start_at and start_at - wall or 0)
    local retry_at = record.retry_at and record.retry_at > earliest and record.retry_at
    record.retry_at = retry_at or nil

    if record.waits_for then
        record.status = 'blocked'
    elseif start_at or retry_at then
        record.status = 'scheduled'
        -- The leader is asleep until the earliest deadline that it knew about.
        if (start_at and start_at < state.next_calendar) or (retry_at and retry_at < state.next_due) then
            wake('leader')
        end
    elseif member then
        return groups.join(key, record, member)
    else
        return task.make_ready(key, record)
    end

    return task.wait_outside(key, record, member)
end

-- Stores a task that's blocked or scheduled, and returns its status.
function task.wait_outside(key, record, member)
    local status = record.status
    put('task', key, record)
    if member and groups.may_wait_outside(record, member) then
        groups.add_to_roster('outside', member.group, key)
    end
    if member and member.limit > 1 and not groups.keep_place_while_stopping(member.group, key) then
        groups.free_place(key, member)
    end
    return status
end

-- Points a task at the description that's stored under `name`, or at none, and deletes its old one.
function task.replace_description(record, name)
    if record.has_description and record.text ~= name then
        delete_blob('task', record.id, record.text or 'description')
    end
    record.has_description = name and true
    record.text = name
end

-- Puts a task that was edited, and returns the reply. With new tags, a pending task may match a waiting claim.
function task.put_edited(key, record)
    -- The stored task still has the tags and the priority that lead to its group and its position in a line.
    local stored = edit('task', key)
    local member = groups.find_membership(stored)
    if member then
        record.tags = groups.with_tag(record.tags, member.group)
    else
        groups.refuse_new_tag(record.tags, stored.tags)
    end

    if not deep_equal(record.tags, stored.tags) then
        local seq = member and member.seq or stored.seq
        task.set_listed(key, stored.tags, seq, false)
        task.set_listed(key, record.tags, seq, true)
    end

    local status = record.status
    if task.leave_line(key, stored) then
        task.set_note(record, nil)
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
