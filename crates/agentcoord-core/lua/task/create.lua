-- task/create: adds tasks. Each goes to the longest-waiting matching claim, or is queued if there is none.
-- op {tasks}
-- returns {items = {{key, duplicate} ..}}

local function create_one(new, created_by)
    local idempotency = new.key and 'task/' .. new.key
    local known = known_under(idempotency, new.digest)
    if known then
        return {key = known.key, duplicate = true}
    end
    local key = free_key('task', new.id)
    local record = copy('task', new)
    record.status, record.attempt, record.crashes = 'pending', 0, 0
    record.seq, record.created_by, record.created_at = next_seq(), created_by, wall
    record.has_description, record.has_payload = new.has_description or nil, new.has_payload or nil
    record.has_dependencies = #new.depends_on > 0 or nil
    remember_key(idempotency, key, new.digest, KEY_TTL)
    task.link(key, record, new.depends_on)
    task.enqueue(key, record)
    return {key = key, duplicate = false}
end

return step(function(op)
    local created_by = principal()
    local items = {}
    for at, new in ipairs(op.tasks) do
        items[at] = create_one(new, created_by)
    end
    return {items = items}
end)
