-- task/update: changes a task's details. A pending task may then match different waiting claims.
-- request {key, id, title, tags, issue, text}
-- returns {key, status}

return run_transaction(function(request)
    require_principal()
    local key, record = resolve('task', request.key)
    -- The description is stored under the ID.
    if record.id ~= request.id then
        refuse({not_found = {noun = 'task', id = request.id}})
    end

    record.title = request.title
    record.tags = request.tags
    record.issue = request.issue
    task.replace_description(record, request.text)

    return task.put_edited(key, record)
end)
