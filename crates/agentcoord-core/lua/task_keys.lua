-- task_keys: the idempotency keys of tasks. Mirrors src/machine/task/keys.rs.

-- Returns how long it is until a day after a task's start time, if it has one.
function task.key_time_left(record)
    local ends_at = record.not_before and record.not_before + limits.KEY_TTL or 0
    return math.min(math.max(0, ends_at - wall), limits.DURATION)
end

-- Returns whether a task's key still finds it, however old that is.
function task.holds_key(record, name)
    return record.key == name and (not FINAL_STATUSES[record.status] or task.key_time_left(record) > 0)
end

-- Returns the short ID and the record (read-only) of the task that has a key, if any.
function task.find_holder(name)
    for _, kind in ipairs({key_kinds.TaskKey, key_kinds.KeptTaskKey}) do
        local used = get('key', kind.prefix .. name)
        local record = used and get('task', used.key)
        -- Another task may have been given a pruned one's short ID.
        if record and record.key == name then
            return used.key, record
        end
    end
end

-- Ends a key's first day.
function task.expire_key(fresh_key, fresh)
    delete('key', fresh_key)

    -- A retry would make a failed task unfinished again.
    local name = string.sub(fresh_key, #key_kinds.TaskKey.prefix + 1)
    local record = get('task', fresh.key)
    if record and (task.holds_key(record, name) or task.is_retriable(record)) then
        put('key', key_kinds.KeptTaskKey.prefix .. name, {key = fresh.key, digest = fresh.digest, expires = limits.NEVER})
    end
end

-- Finds the task that a creation with a key repeats. If there's none, the key is free for the new task.
function task.find_by_key(new, guards_old_keys)
    local fresh_key = key_kinds.TaskKey.prefix .. new.key
    local fresh = get('key', fresh_key)
    if fresh and fresh.expires > now then
        return check_idempotency_key(fresh_key, new.digest)
    elseif fresh then
        task.expire_key(fresh_key, fresh)
    end

    local kept_key = key_kinds.KeptTaskKey.prefix .. new.key
    local kept = get('key', kept_key)
    if not kept then
        return nil
    end

    local is_held = kept.expires > now
    if kept.expires == limits.NEVER then
        local record = get('task', kept.key)
        is_held = record and task.holds_key(record, new.key)
    end
    if is_held and kept.digest == new.digest then
        return kept
    elseif is_held and guards_old_keys then
        refuse_policy('key_reused', kept_key)
    end
    delete('key', kept_key)
end

-- Lets the key of a task that's being deleted run out.
function task.release_key(key, record)
    local kept_key = key_kinds.KeptTaskKey.prefix .. record.key
    local left = task.key_time_left(record)
    local stored = get('key', kept_key) or (left > 0 and get('key', key_kinds.TaskKey.prefix .. record.key))

    if not stored or stored.key ~= key then
        return
    elseif left > 0 then
        put_key_record(kept_key, key, stored.digest, left)
    else
        delete('key', kept_key)
    end
end
