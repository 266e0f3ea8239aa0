-- lock/revoke: removes a path from every lock on it, or from one. Only a person may do this.
-- request {path, number, reason, audit}
-- returns {grants}

return run_transaction(function(request)
    if ACTOR ~= 'human' then
        refuse_policy('revoke_humans_only')
    end

    local notice = 'human:' .. ACTOR_NAME .. ' revoked the lock on ' .. request.path .. ': ' .. request.reason
    local revoked = {}
    if request.number then
        local key = format_int(request.number)
        local record = edit('lock', key)
        if record and contains(record.paths, request.path) then
            revoked[1] = lock.revoke_from(key, record, request.path, notice)
        end
    else
        revoked = lock.revoke_path(request.path, state.token, notice)
    end
    if #revoked == 0 then
        refuse({not_found = {noun = 'lock', id = request.path}})
    end

    audit.append_entry(request.audit)
    return {grants = revoked}
end)
