-- schedule/run: creates a schedule's task if it's due.
-- request {schedule, task, options, skip_if_unfinished}
-- returns {items = {{key, duplicate} ..}}

-- If the following occurrence has passed too, the request was delayed, and would leave the schedule due again.
local function is_due(schedule, times)
    local has_times = schedule.cron == times.cron and schedule.zone == times.zone
    return has_times and schedule.next_run <= wall and wall < times.next_run
end

local function create_nothing()
    -- These are the task's description and input.
    refused_blobs[1], refused_blobs[2] = true, true
    return {items = {}}
end

local function is_last_task_unfinished(schedule, created_by)
    -- Once a task has been pruned, another may get its short ID.
    local record = schedule.last_task and get('task', schedule.last_task)
    if not record or record.created_by ~= created_by then
        return false
    end
    return not FINAL_STATUSES[record.status] or #cleanups.list_unfinished(schedule.last_task, record) > 0
end

return run_transaction(function(request)
    local times = request.schedule
    local record_name = 'all/' .. times.name
    local schedule = key_table.get(key_kinds.Schedule, record_name)
    if not schedule or schedule.is_removed or not is_due(schedule, times) then
        return create_nothing()
    end
    schedule.next_run = times.next_run

    local created_by = 'schedule:' .. times.name
    if request.skip_if_unfinished and is_last_task_unfinished(schedule, created_by) then
        schedule.skipped_runs = schedule.skipped_runs + 1
        key_table.put(key_kinds.Schedule, record_name, schedule, limits.NEVER)
        return create_nothing()
    end

    local key = task.insert(request.task, created_by, request.options)
    schedule.skipped_runs = 0
    schedule.last_run = wall
    schedule.last_task = key
    key_table.put(key_kinds.Schedule, record_name, schedule, limits.NEVER)

    return {items = {{key = key, duplicate = false}}}
end)
