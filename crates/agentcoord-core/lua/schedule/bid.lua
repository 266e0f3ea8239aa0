-- schedule/bid: asks for the caller's times to apply, unless a process that started later is still running.
-- request {schedule, started}
-- returns {name, has_changed}

return run_transaction(function(request)
    local times = request.schedule
    local record_name = 'all/' .. times.name
    local schedule = key_table.get(key_kinds.Schedule, record_name)
    if not schedule or schedule.is_removed then
        return {name = times.name, has_changed = false}
    end

    -- A bidder that hasn't come back to take over has died too.
    local age = now - (schedule.bid_at or 0)
    local bidder = age < 2 * limits.BID_DELAY and schedule.bidder
    if bidder and bidder > request.started then
        return {name = times.name, has_changed = false}
    end

    local has_changed = false
    if schedule.cron == times.cron and schedule.zone == times.zone then
        schedule.bidder, schedule.bid_at = nil, nil
    elseif bidder ~= request.started then
        schedule.bidder, schedule.bid_at = request.started, now
    elseif age >= limits.BID_DELAY and wall < times.next_run then
        -- Whatever was due under the dead process's times isn't owed under these.
        schedule.next_run = times.next_run
        schedules.adopt_times(schedule, times)
        has_changed = true
    end

    schedules.bring_forward(schedule, times)
    key_table.put(key_kinds.Schedule, record_name, schedule, limits.NEVER)
    return {name = times.name, has_changed = has_changed}
end)
