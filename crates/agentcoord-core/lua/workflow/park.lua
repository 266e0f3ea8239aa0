-- workflow/park: gives up a claim until one of the task's open waits is over. The attempt doesn't count.
-- request {key, token, suspension}
-- returns {key, status}

local function has_arrival(id, subjects)
    local is_awaited = {}
    for _, subject in ipairs(subjects) do
        is_awaited[subject] = true
    end
    for _, entry in ipairs(workflow.list_arrivals(id)) do
        if is_awaited[entry[6]] then
            return true
        end
    end
end

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    task.end_claim(key, record)
    record.attempt = math.max(0, record.attempt - 1)
    task.set_note(record, nil)

    local suspension = request.suspension
    local lease_end, wall_end = now + limits.DURATION, limits.NEVER
    for _, named in ipairs(suspension.steps) do
        local step = get('step', workflow.step_key(record.id, named[1], named[2]))
        -- A missing step leaves it to the handler to repeat it.
        lease_end = math.min(lease_end, not step and now or step.lease_end or lease_end)
        wall_end = math.min(wall_end, step and step.wall_end or wall_end)
    end
    if wall_end < limits.NEVER then
        lease_end = math.min(lease_end, now + math.max(0, wall_end - wall))
    end

    if lease_end > now and not has_arrival(record.id, suspension.subjects) then
        local topics = {}
        for _, subject in ipairs(suspension.subjects) do
            topics[#topics + 1] = string.match(subject, '^receive/(.*)$')
        end
        record.wait, record.wait_topics = suspension.wait, topics[1] and topics
        record.retry_at, record.retry_wall = lease_end, wall_end < limits.NEVER and wall_end or nil
    end
    return {key = key, status = task.enqueue(key, record)}
end)
