-- history/erase: deletes one finished task or decided approval, unless a task still needs it.
-- request {key, is_approval}
-- returns {tasks, threads, approvals, sessions, agents, more}

return run_transaction(function(request)
    if ACTOR == 'session' then
        refuse_policy('humans_only')
    end

    local pruned = {tasks = 0, threads = 0, approvals = 0, sessions = 0, agents = 0, more = false}
    local record = get(request.is_approval and 'approval' or 'task', request.key)
    if request.is_approval then
        if not record or record.status ~= 'pending' then
            pruned.approvals = deletion.visit_approval(request.key) == 'deleted' and 1 or 0
        end
    elseif not record or FINAL_STATUSES[record.status] then
        local outcome = deletion.visit_task(request.key, {})
        pruned.tasks = outcome == 'deleted' and 1 or 0
        pruned.more = outcome == 'postponed'
    end
    return pruned
end)
