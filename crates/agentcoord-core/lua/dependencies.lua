-- dependencies: a task waits until all that it depends on is completed, the same as src/machine/task/dependency.rs.

-- From src/limits.rs; a test compares them.
local DEPENDENCIES = 256

-- Returns the state of the dependencies on a task in this state.
function task.dependency_state(status)
    if status == 'completed' then
        return 'done'
    end
    return FINAL[status] and 'lost' or 'open'
end

-- Adds a dependency to the counters of a task (1), or takes it out of them (-1). A number that is zero is absent.
local function count_dependency(record, how, by)
    local function adjust(field)
        local moved = (record[field] or 0) + by
        record[field] = moved > 0 and moved or nil
    end
    if how ~= 'done' then
        adjust('waits_for')
    end
    if how == 'lost' then
        adjust('lost')
    end
end

-- Links a new task to the tasks that it depends on. Changes its record, but does not put it.
function task.link(key, record, ids)
    for _, id in ipairs(ids) do
        local dependency, found = resolve('task', id)
        local edge, how = dependency .. '/' .. key, task.dependency_state(found.status)
        -- The list may name a task by ids of several lengths.
        if not noted('dependency', edge) then
            insert('dependency', edge, {dependency = dependency, dependent = key, state = how})
            count_dependency(record, how, 1)
        end
    end
end

-- Stops a task from waiting for lost dependencies that have been deleted. Returns whether it had any.
function task.drop_deleted_dependencies(key, record)
    local dropped = false
    for _, entry in ipairs(scan_under(DEPENDENCIES, 'needs', key)) do
        local edge = get('dependency', entry[#entry])
        if edge and edge.state == 'lost' and not get('task', edge.dependency) then
            delete('dependency', entry[#entry])
            count_dependency(record, 'lost', -1)
            dropped = true
        end
    end
    return dropped
end

-- Changes the state of a dependency, and updates its dependent.
local function change_dependency(edge, to)
    local dependency = edit('dependency', edge)
    if not dependency then
        return
    end
    local from, key = dependency.state, dependency.dependent
    dependency.state = to
    put('dependency', edge, dependency)
    local record = edit('task', key)
    if not record then
        return
    end
    count_dependency(record, from, -1)
    count_dependency(record, to, 1)
    if record.status == 'blocked' and not record.waits_for then
        task.enqueue(key, record)
    else
        put('task', key, record)
    end
end

-- Updates the dependencies on a task to its present state, and releases the dependents that wait for nothing any more.
--
-- A task can have any number of dependents. When one step cannot update all of them, the task is due again at once.
function task.update_dependents(key)
    local record = get('task', key)
    if not record or (state.counts.dependencies == 0 and not record.dependents_due) then
        return
    end
    local to, due = task.dependency_state(record.status), nil
    -- A completed task is never redriven, so nothing leaves `done`.
    for _, how in ipairs({'open', 'lost'}) do
        for _, entry in ipairs(how ~= to and scan_under(WORK_PER_STEP + 1, 'dep', key, how) or {}) do
            if is_full() then
                due = now
                break
            end
            change_dependency(entry[#entry], to)
        end
    end
    if due then
        wake('leader')
    end
    if record.dependents_due ~= due then
        record = edit('task', key)
        record.dependents_due = due
        put('task', key, record)
    end
end
