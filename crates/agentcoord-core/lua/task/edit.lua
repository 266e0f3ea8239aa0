-- task/edit: changes the given fields of a task, and leaves the others as they are.
-- request {id, title, priority, tags, issue, text, task_reason, fingerprint, remove_description}
-- returns {key, status}

return run_transaction(function(request)
    require_principal()
    local key, record = resolve('task', request.id)

    for _, tag in ipairs(request.tags or {}) do
        if groups.parse_tag(tag) then
            refuse_policy('group_tag', tag)
        end
    end

    record.title = request.title or record.title
    record.priority = request.priority or record.priority
    record.tags = request.tags or record.tags
    record.issue = request.issue or record.issue
    record.fingerprint = request.fingerprint or record.fingerprint
    task.set_reason(record, request.task_reason or record.reason)
    if request.text or request.remove_description then
        task.replace_description(record, request.text)
    end

    return task.put_edited(key, record)
end)
