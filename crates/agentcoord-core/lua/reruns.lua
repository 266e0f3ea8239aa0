-- reruns: runs a key's task again. Mirrors src/machine/task/rerun.rs and successor.rs.

function reruns.supersede(key, by, why)
    task.cancel_task(key, edit('task', key), task.describe_cancellation(by, why .. ', and has been rerun'))
end

-- Gives up on a task that has been rerun, if it has failed. Otherwise, a bulk retry could run it beside the new one.
function reruns.supersede_if_failed(key, by)
    local record = get('task', key)
    if record and task.has_failed(record) then
        reruns.supersede(key, by, 'it had failed')
    end
end

function reruns.handle_superseded(key)
    reruns.supersede_if_failed(key, 'system')
end

-- Frees a key, and returns the task that had it. Unless the request `queues`, a task that can still run keeps its key.
function reruns.free_key(name, queues, by)
    local holder
    for _, kind in ipairs({key_kinds.KeptTaskKey, key_kinds.TaskKey}) do
        local used = get('key', kind.prefix .. name)
        local record = used and get('task', used.key)
        local is_freed = used ~= nil

        -- Another task may have been given a pruned one's short ID.
        if record and record.key == name then
            if record.status == 'blocked' and record.lost then
                reruns.supersede(used.key, by, 'it was stuck behind a dependency')
            else
                is_freed = FINAL_STATUSES[record.status] or queues
            end
            holder = is_freed and used.key or holder
        end
        if is_freed then
            delete('key', kind.prefix .. name)
        end
    end
    return holder
end

function reruns.has_other_dependencies(key, new)
    local requested = {}
    for _, id in ipairs(new.depends_on) do
        requested[resolve('task', id)] = true
    end

    -- Besides those that it has asked for, it may be waiting for its predecessor and for cleanups.
    for _, entry in ipairs(scan_under(2 * limits.DEPENDENCIES, 'needs', key)) do
        local dependency = string.match(entry[#entry], '^[^/]*')
        local other = get('task', dependency)
        if not other or not (cleanups.cleanup_of(other) or task.get_extras(other).successor == key) then
            if not requested[dependency] then
                return true
            end
            requested[dependency] = nil
        end
    end
    return next(requested) ~= nil
end

-- Deletes the payload and the description that came with a request.
function reruns.delete_texts(id)
    delete_blob('task', id, 'description')
    delete_blob('task', id, 'payload')
    delete_blob('task', id, 'arguments')
end

-- Merges a request into the task that had its key, if that has never been claimed. Returns whether it did.
function reruns.merge(key, new, by)
    local record = edit('task', key)
    local extras = task.get_extras(record)
    -- Other tags mean another handler or another group, so both tasks have to run.
    local has_same_tags = table.concat(record.tags, '\0') == table.concat(new.tags, '\0')
    if FINAL_STATUSES[record.status] or not extras.is_unclaimed or not has_same_tags then
        return false
    end

    new.not_before = record.not_before and math.min(record.not_before, new.not_before or wall)
    -- Changing an existing task's dependencies could form a cycle, so a new task takes its place.
    if reruns.has_other_dependencies(key, new) then
        reruns.supersede(key, by, 'its dependencies had changed')
        return false
    end

    -- A blob never changes, and the request's own are stored under its ID. A Rust program may send that ID twice.
    local old_id = extras.texts_id or record.id
    if old_id ~= new.id then
        reruns.delete_texts(old_id)
    end
    if record.text then
        task.replace_description(record, nil)
    end
    extras.texts_id = new.id
    task.put_extras(record, extras)

    record.title = new.title
    record.has_description = new.has_description or nil
    record.has_payload = new.has_payload or nil
    record.not_before = new.not_before
    if record.status == 'scheduled' then
        task.enqueue(key, record)
    else
        put('task', key, record)
    end
    return true
end

-- Adds a dependency on an unfinished task. Returns false if there already is one.
function reruns.wait_for(other, key, record)
    if get('dependency', other .. '/' .. key) then
        return false
    end
    record.has_dependencies = true
    task.add_dependency(key, record, other, 'open')
    return true
end

function reruns.set_predecessor(record, predecessor_key)
    local extras = task.get_extras(record)
    extras.predecessor = predecessor_key
    task.put_extras(record, extras)
end

function reruns.link(predecessor_key, predecessor, key, record)
    reruns.set_predecessor(record, predecessor_key)

    -- If the request itself depends on that task, it wants that to complete.
    if reruns.wait_for(predecessor_key, key, record) then
        local extras = task.get_extras(predecessor)
        extras.successor = key
        task.put_extras(predecessor, extras)
    end
end

-- Makes a task wait for whatever is left of the one that had its key before it. Changes its record, but doesn't put it.
-- Returns the earlier tasks that have failed.
function reruns.follow(holder, key, record)
    local failed = {}
    -- If the holder was cancelled while it was waiting, its own predecessor may still be running.
    for _, earlier_key in ipairs({holder, task.get_extras(get('task', holder)).predecessor}) do
        local earlier = get('task', earlier_key)
        if not earlier or earlier.key ~= record.key then
            break
        end
        if earlier.status ~= 'completed' then
            local extras = task.get_extras(earlier)
            extras.superseded_by = key
            task.put_extras(earlier, extras)
        end
        if not FINAL_STATUSES[earlier.status] then
            reruns.link(earlier_key, earlier, key, record)
            break
        end

        if task.wait_for_run(earlier_key, key, record) then
            -- As with a dependency, this lets its group find it while it waits.
            record.has_dependencies = true
            reruns.set_predecessor(record, earlier_key)
        end
        for _, cleanup in ipairs(cleanups.list_unfinished(earlier_key, earlier)) do
            reruns.wait_for(cleanup, key, record)
        end
        if task.has_failed(earlier) then
            failed[#failed + 1] = earlier_key
        end
    end
    return failed
end

-- Lets the successor of a task that has just finished continue, once any cleanup has.
function reruns.release_successor(key, record)
    local next_key = record.key and state.counts.dependencies ~= 0 and task.get_extras(record).successor
    local successor = next_key and edit('task', next_key)
    if not successor or not task.remove_dependency(next_key, successor, key) then
        return
    end

    local failed = reruns.follow(key, next_key, successor)
    -- A successor that has been cancelled supersedes nothing.
    if successor.status ~= 'blocked' then
        return put('task', next_key, successor)
    end

    for _, earlier in ipairs(failed) do
        workflow.cue(reruns.handle_superseded, earlier)
    end
    task.enqueue(next_key, successor)
end

-- Returns whether a finished task has to be kept, because its key only leads to a running task through it.
function reruns.has_unfinished_predecessor(record)
    local predecessor = task.get_extras(record).predecessor
    return predecessor and not groups.has_finished(predecessor)
end
