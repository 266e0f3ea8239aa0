-- task/edit: changes the given fields of a task, and leaves the others as they are.
-- op {id, title, priority, tags, issue, text, remove_description}
-- returns {key, status}

return step(function(op)
    principal()
    local key, record = resolve('task', op.id)

    record.title = op.title or record.title
    record.priority = op.priority or record.priority
    record.tags = op.tags or record.tags
    record.issue = op.issue or record.issue
    if op.text or op.remove_description then
        task.replace_description(record, op.text)
    end

    return task.put_edited(key, record)
end)
