-- task/vacate: says that the run of a cancelled claim has stopped, so that whatever follows it can start.
-- request {key, token}
-- returns {key, status}

return run_transaction(function(request)
    require_actor()
    local key, record = resolve('task', request.key)
    local run = key_table.get(key_kinds.Stopping, key)
    if not run or run.token ~= request.token then
        refuse({stale = {noun = 'task', id = key, owner = task.holder_name(record), current = record.token}})
    end
    delete('key', key_kinds.Stopping.prefix .. key)

    for _, follower_key in ipairs(run.followers) do
        local follower = edit('task', follower_key)
        if follower and follower.retry_at == run.ends then
            follower.retry_at = nil
            if follower.status == 'scheduled' then
                task.enqueue(follower_key, follower)
            else
                put('task', follower_key, follower)
            end
        end
    end

    local member = FINAL_STATUSES[record.status] and record.membership
    if member then
        groups.free_place(key, member)
    end
    return {key = key, status = get('task', key).status}
end)
