-- workflow/park: gives up a claim until a saved wait is over. The attempt doesn't count.
-- request {key, token, kind, name, note, task_reason}
-- returns {key, status}

-- Stops a request from making its worker look as if it were waiting too.
local function detach_request(step_key)
    for key in string.gmatch(workflow.targets(step_key), '[^,]+') do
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
    task.set_note(record, request.note, request.task_reason)
    record.percent = nil

    local step_key = workflow.step_key(record.id, request.kind, request.name)
    if request.kind == 'approval' then
        detach_request(step_key)
    end
    return {key = key, status = workflow.check_wait(key, record, {step_key = step_key, offset = 0})}
end)
