-- schedule/set: adds a schedule, or changes its times.
-- request {name, cron, zone, next_run}
-- returns {name, has_changed}

return run_transaction(function(request)
    require_principal()
    local record_name = 'all/' .. request.name
    local schedule = key_table.get(key_kinds.Schedule, record_name)
    if not schedule or schedule.is_removed then
        schedule = {name = request.name, next_run = request.next_run}
    end

    local has_changed = schedule.cron ~= request.cron or schedule.zone ~= request.zone
    -- A missed run is still owed.
    if has_changed and schedule.next_run > wall then
        schedule.next_run = request.next_run
    end
    schedules.adopt_times(schedule, request)
    schedules.bring_forward(schedule, request)

    key_table.put(key_kinds.Schedule, record_name, schedule, limits.NEVER)
    return {name = request.name, has_changed = has_changed}
end)
