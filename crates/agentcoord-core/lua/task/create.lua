-- task/create: adds tasks. Each goes to the longest-waiting matching claim, or is queued if there is none.
-- request {tasks, options, guards_old_keys, step}
-- returns {items = {{key, duplicate} ..}}

return run_transaction(function(request)
    local created_by = require_principal()
    -- This comes first, because the new task may replace the one whose handler is enqueuing it.
    local step = request.step
    if step then
        step.kind, step.total = 'step', step.order
        local _, refusal = workflow.save_step(require_actor(), step)
        if refusal then
            refuse(refusal)
        end
    end

    local items = {}
    local blob_count = 0
    for i, new in ipairs(request.tasks) do
        local is_repeat
        items[i], is_repeat = task.create(new, created_by, request.options and request.options[i], request.guards_old_keys)
        for _ = 1, (new.has_description and 1 or 0) + (new.input_size and 1 or 0) do
            blob_count = blob_count + 1
            refused_blobs[blob_count] = is_repeat
        end
    end

    if step then
        local step_key = workflow.step_key(step.id, 'step', step.name)
        local record = edit('step', step_key)
        record.targets = items[1].key .. ','
        put('step', step_key, record)
    end
    return {items = items}
end)
