-- dependencies: makes a task wait until its dependencies are completed. Mirrors src/machine/task/dependency.rs.

-- Maps a task's status to the state of the dependencies on it.
function task.dependency_state(status)
    if status == 'completed' then
        return 'done'
    end
    return FINAL_STATUSES[status] and 'lost' or 'open'
end

-- Adds a dependency to a task's counters (1) or removes it (-1). A counter that reaches zero is omitted.
local function count_dependency(record, dependency_state, delta)
    local function adjust(field)
        local sum = (record[field] or 0) + delta
        record[field] = sum > 0 and sum or nil
    end

    if dependency_state ~= 'done' then
        adjust('waits_for')
    end
    if dependency_state == 'lost' then
        adjust('lost')
    end
end

-- Adds a dependency that a task doesn't have yet. Changes its record, but doesn't put it.
function task.add_dependency(key, record, dependency, dependency_state, position)
    local other = get('task', dependency)
    if other and not other.has_dependents then
        update_task(dependency, 'has_dependents', true)
    end
    record.has_dependencies = true

    insert('dependency', dependency .. '/' .. key, {
        dependency = dependency, dependent = key, state = dependency_state, position = position,
    })
    count_dependency(record, dependency_state, 1)
end

-- Removes a dependency, and returns whether the task had it. Changes its record, but doesn't put it.
function task.remove_dependency(key, record, dependency)
    local edge = get('dependency', dependency .. '/' .. key)
    if edge then
        count_dependency(record, edge.state, -1)
        delete('dependency', dependency .. '/' .. key)
    end
    return edge ~= nil
end

-- Links a new task to its dependencies. Changes its record, but doesn't put it.
function task.link_dependencies(key, record, ids)
    for position, id in ipairs(ids) do
        local dependency, found = resolve('task', id)
        -- The list may name the same task twice, using ID prefixes of different lengths.
        if not find_cached('dependency', dependency .. '/' .. key) then
            task.add_dependency(key, record, dependency, task.dependency_state(found.status), position)
        end
    end
end

-- Stops a task from waiting for lost dependencies that have been deleted. Returns whether it had any.
function task.drop_deleted_dependencies(key, record)
    local dropped = false
    for _, entry in ipairs(scan_under(limits.DEPENDENCIES, 'needs', key)) do
        local edge = get('dependency', entry[#entry])
        if edge and edge.state == 'lost' and (record.ending or not get('task', edge.dependency)) then
            delete('dependency', entry[#entry])
            count_dependency(record, 'lost', -1)
            dropped = true
        end
    end
    return dropped
end

-- Makes a successor's cleanup wait for an earlier task, or for that one's cleanup once it has finished. Changes the
-- cleanup's record, but doesn't put it.
function task.wait_for_ending(earlier_key, earlier, key, cleanup)
    local awaited = earlier_key
    if FINAL_STATUSES[earlier.status] then
        task.wait_for_run(earlier_key, key, cleanup)
        awaited = earlier.last_cleanup
    end
    if awaited and not groups.has_finished(awaited) then
        task.add_dependency(key, cleanup, awaited, 'open')
    end
end

-- Removes a dependency on a task that has finished in any way, if the dependent is a cleanup. Returns whether it is.
function task.release_cleanup(ended_key, ended, edge)
    local key = string.match(edge, '/(.*)$')
    local dependent = get('task', key)
    if not dependent or not dependent.ending then
        return false
    end

    local cleanup = edit('task', key)
    task.remove_dependency(key, cleanup, ended_key)
    task.wait_for_ending(ended_key, ended, key, cleanup)
    if cleanup.status ~= 'blocked' or cleanup.waits_for then
        put('task', key, cleanup)
        return true
    end

    -- It has a group of its own unless its task's runs in order.
    if not cleanup.membership then
        groups.wait_for_cleanup(cleanup)
    end
    task.enqueue(key, cleanup)
    return true
end

-- Changes a dependency's state and updates the dependent task.
local function change_dependency(edge, to)
    local dependency = edit('dependency', edge)
    if not dependency then
        return
    end

    local from = dependency.state
    local key = dependency.dependent
    dependency.state = to
    put('dependency', edge, dependency)

    local record = edit('task', key)
    if not record then
        return
    end

    count_dependency(record, from, -1)
    count_dependency(record, to, 1)
    if to == 'lost' then
        workflow.cue_wait(workflow.check_wait, 'subtasks', record)
    elseif from == 'lost' then
        workflow.cue_wait(workflow.rewind, 'subtasks', record)
    end

    if record.status == 'blocked' and not record.waits_for then
        task.enqueue(key, record)
    else
        put('task', key, record)
    end
end

-- Propagates a task's current state to its dependents, and unblocks those that have nothing left to wait for.
--
-- A task can have any number of dependents. If one transaction can't update them all, the task is due again
-- immediately.
function task.update_dependents(key)
    local record = get('task', key)
    if not record or not record.has_dependents then
        return
    end

    -- A cleanup frees what's waiting however it ends, and then stops being a dependency.
    local is_finished_cleanup = FINAL_STATUSES[record.status] and record.ending
    local to = is_finished_cleanup and 'done' or task.dependency_state(record.status)
    local due
    -- A completed task is never retried, so no dependency ever leaves `done`.
    for _, from in ipairs({'open', 'lost'}) do
        for _, entry in ipairs(from ~= to and scan_under(limits.WORK_PER_STEP + 1, 'dep', key, from) or {}) do
            if is_full() then
                due = now
                break
            end
            if not (FINAL_STATUSES[record.status] and task.release_cleanup(key, record, entry[#entry])) then
                change_dependency(entry[#entry], to)
                if is_finished_cleanup then
                    delete('dependency', entry[#entry])
                end
            end
        end
    end

    if due then
        wake('leader')
    end
    if record.dependents_due ~= due then
        update_task(key, 'dependents_due', due)
    end
end
