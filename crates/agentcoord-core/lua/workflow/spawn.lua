-- workflow/spawn: creates or retries subtasks of a step that a claimed task has saved.
-- request {key, token, name, after, tasks, retry, options}
-- returns {items = {{key, duplicate} ..}}

local function last_target(step)
    -- A key is at most twice as long as a short ID.
    return string.match(string.sub(step.targets, -2 * limits.SHORT_ID - 1), '([^,]+),$')
end

return run_transaction(function(request)
    local key, record = task.require_claim(request.key, request.token)
    local created_by = require_principal()

    local step_key = workflow.step_key(record.id, 'subtasks', request.name)
    local step = edit('step', step_key)
    if not step or last_target(step) ~= request.after then
        refuse({
            wrong_state = {noun = 'task', id = key, actual = 'missing its latest subtasks', expected = 'up to date'},
        })
    end

    -- A subtask may have been cleaned up since its parent was retried.
    local resume = (key_table.get(key_kinds.CallLog, record.id) or {}).is_resumed
    for _, subtask_key in ipairs(request.retry) do
        local subtask = edit('task', subtask_key)
        if subtask and subtask.parent == key and subtask.parent_step == request.name and task.is_retriable(subtask)
            and (resume or not task.find_undone(subtask_key, subtask))
        then
            task.requeue(subtask_key, subtask, resume)
        end
    end

    local items = {}
    local targets = {step.targets}
    for i, new in ipairs(request.tasks) do
        new.parent, new.parent_step = key, request.name
        task.resolve_delay(new)
        local options = request.options and request.options[i] or {}
        options.trace_context = options.trace_context or record.trace_context
        groups.choose_companion(record.membership, options)

        items[i] = {key = task.insert(new, created_by, options), duplicate = false}
        targets[i + 1] = items[i].key .. ','
    end

    step.targets = table.concat(targets)
    put('step', step_key, step)
    if items[1] then
        workflow.revive_wait(workflow.step_key(key, 'subtasks', request.name), false)
    end
    return {items = items}
end)
