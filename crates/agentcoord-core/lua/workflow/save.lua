-- workflow/save: saves the result of a step, or the start or the outcome of a wait.
-- request {id, token, kind, name, timeout, total, blob, took}
-- returns {until}

return run_transaction(function(request)
    local key, record = task.require_claim(request.id, request.token)
    local step_key = workflow.step_key(record.id, request.kind, request.name)
    local earlier = workflow.get_step(step_key)
    if request.kind == 'step' and earlier then
        refuse_policy('key_reused', 'step/' .. request.name)
    end

    local ends = request.timeout and now + request.timeout or limits.NEVER
    workflow.put_step(record.id, step_key, {
        targets = workflow.targets(step_key), ends = ends, total = request.total, blob = request.blob or '',
        took = earlier and request.blob and math.max(0, wall - earlier.at) or request.took,
        ends_at = request.timeout and wall + request.timeout,
    })

    if request.blob then
        -- A task that gets further each time isn't what's killing its workers.
        record.crashes = 0
        record.status = 'in_progress'
        record.note = request.name
        put('task', key, record)
    end
    return {['until'] = ends}
end)
