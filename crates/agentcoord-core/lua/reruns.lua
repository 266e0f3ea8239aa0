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
        if not other or not (other.ending or other.successor == key) then
            if not requested[dependency] then
                return true
            end
            requested[dependency] = nil
        end
    end
    return next(requested) ~= nil
end

-- Puts a task's dependencies in the order in which a merged request has named them.
function reruns.reorder_dependencies(key, new)
    -- Going backwards, the first mention of a task wins.
    for position = #new.depends_on, 1, -1 do
        local edge = resolve('task', new.depends_on[position]) .. '/' .. key
        local record = edit('dependency', edge)
        if record then
            record.position = position
            put('dependency', edge, record)
        end
    end
end

-- Merges a request into the task that had its key, if that has never been claimed. Returns whether it did.
function reruns.merge(key, new, options, by)
    local record = edit('task', key)
    -- Other tags mean another handler. Then both tasks have to run, as they do in different groups.
    local is_same_work = deep_equal(record.tags, new.tags) and (record.membership or {}).group == options.group
    if FINAL_STATUSES[record.status] or not record.is_unclaimed or not is_same_work then
        return false
    end

    new.not_before = record.not_before and math.min(record.not_before, new.not_before or wall)
    -- Changing an existing task's dependencies could form a cycle, so a new task takes its place.
    if reruns.has_other_dependencies(key, new) then
        reruns.supersede(key, by, 'its dependencies had changed')
        return false
    end

    reruns.reorder_dependencies(key, new)

    -- A copy of the last request has the same blobs, which have to stay.
    local input_id = new.input_id or new.id
    if (record.input_id or record.id) ~= input_id then
        task.delete_texts(record)
    elseif record.text then
        task.delete_description(record)
    end
    record.input_id = input_id
    record.text = nil

    record.title = new.title
    record.has_description = new.has_description or nil
    record.input_size = new.input_size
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
    task.add_dependency(key, record, other, 'open')
    return true
end

-- Makes a task wait for whatever is left of the one that had its key before it. Changes its record, but doesn't put it.
-- Returns the earlier tasks that have failed.
function reruns.follow(holder, key, record)
    local failed = {}
    -- If the holder was cancelled while it was waiting, its own predecessor may still be running.
    for _, earlier_key in ipairs({holder, get('task', holder).predecessor}) do
        local earlier = get('task', earlier_key)
        if not earlier or earlier.key ~= record.key then
            break
        end
        if earlier.status ~= 'completed' then
            update_task(earlier_key, 'superseded_by', key)
        end
        if not FINAL_STATUSES[earlier.status] then
            record.predecessor = earlier_key
            -- If the request itself depends on that task, it wants that to complete.
            if reruns.wait_for(earlier_key, key, record) then
                update_task(earlier_key, 'successor', key)
            end
            break
        end

        if task.wait_for_run(earlier_key, key, record) then
            record.predecessor = earlier_key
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
    local next_key = record.successor
    local successor = edit('task', next_key)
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
