-- task/create: adds tasks. Each goes to the longest-waiting matching claim, or is queued if there is none.
-- request {tasks, options, guards_old_keys}
-- returns {items = {{key, duplicate} ..}}

local function create_task(new, created_by, options, guards_old_keys)
    if options and options.rerun then
        task.prepare_rerun(new, created_by)
    end

    local idempotency_key = new.key and key_kinds.TaskKey.prefix .. new.key
    local existing = new.key and task.find_by_key(new, guards_old_keys)
    if existing then
        return {key = existing.key, duplicate = true}
    end

    local key = task.insert(new, created_by, options)
    put_key_record(idempotency_key, key, new.digest, limits.KEY_TTL)
    return {key = key, duplicate = false}
end

return run_transaction(function(request)
    local created_by = require_principal()
    local items = {}
    for i, new in ipairs(request.tasks) do
        items[i] = create_task(new, created_by, request.options and request.options[i], request.guards_old_keys)
    end
    return {items = items}
end)
