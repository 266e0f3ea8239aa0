-- schedule/remove: removes a schedule, but not the tasks that it has created.
-- request {name}
-- returns {name, has_changed}

return run_transaction(function(request)
    require_principal()
    local record_name = 'all/' .. request.name
    local schedule = key_table.get(key_kinds.Schedule, record_name)

    local has_changed = schedule ~= nil and not schedule.is_removed
    if has_changed then
        schedule.is_removed = true
        -- Any expiry takes a record out of the listing.
        key_table.put(key_kinds.Schedule, record_name, schedule, now + limits.DURATION)
    end
    return {name = request.name, has_changed = has_changed}
end)
