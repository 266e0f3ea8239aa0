-- task/create: adds tasks. Each goes to the longest-waiting matching claim, or is queued if there is none.
-- request {tasks, options, guards_old_keys}
-- returns {items = {{key, duplicate} ..}}

local function create_task(new, created_by, options, guards_old_keys)
    task.resolve_delay(new)
    local queues = options and options.queue_rerun
    local holder
    if queues or (options and options.rerun) then
        holder = reruns.free_key(new.key, queues, created_by)
    end

    local idempotency_key = new.key and key_kinds.TaskKey.prefix .. new.key
    local existing = new.key and task.find_by_key(new, guards_old_keys)
    if existing then
        return {key = existing.key, duplicate = true}
    end

    local is_merged = holder and queues and reruns.merge(holder, new, created_by) or false
    local key = is_merged and holder or task.insert(new, created_by, options, holder)
    put_key_record(idempotency_key, key, new.digest, limits.KEY_TTL)
    return {key = key, duplicate = is_merged}
end

return run_transaction(function(request)
    local created_by = require_principal()
    local items = {}
    for i, new in ipairs(request.tasks) do
        items[i] = create_task(new, created_by, request.options and request.options[i], request.guards_old_keys)
    end
    return {items = items}
end)
