-- task/update: changes a task's details. A pending task may then match different waiting claims.
-- op {key, id, title, tags, issue, text}
-- returns {key, status}

return step(function(op)
    principal()
    local key, record = resolve('task', op.key)
    -- The description is stored under the ID.
    if record.id ~= op.id then
        refuse({not_found = {noun = 'task', id = op.id}})
    end

    record.title, record.tags, record.issue = op.title, op.tags, op.issue
    task.replace_description(record, op.text)

    return task.put_edited(key, record)
end)
