-- workflow/park: gives up a claim until a saved wait is over. The attempt doesn't count.
-- request {key, token, wait}
-- returns {key, status}

-- Stops a request from making its worker look as if it were waiting too.
local function detach_request(step)
    for key in string.gmatch(step.targets, '[^,]+') do
        local record = edit('approval', key)
        if record then
            record.session = nil
            put('approval', key, record)
        end
    end
end

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    task.end_claim(key, record)
    record.attempt = math.max(0, record.attempt - 1)
    task.set_note(record, nil)
    record.percent = nil

    record.wait = request.wait
    local step, kind = workflow.find_step(record)
    if step and kind == 'approval' then
        detach_request(step)
    end
    return {key = key, status = workflow.check_wait(key, record)}
end)
