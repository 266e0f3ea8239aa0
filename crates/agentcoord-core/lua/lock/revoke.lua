-- lock/revoke: removes a path from every lock on it. Only a person may do this.
-- request {path, reason, audit}
-- returns {grants}

return run_transaction(function(request)
    if ACTOR ~= 'human' then
        refuse_policy('revoke_humans_only')
    end

    local notice = 'human:' .. ACTOR_NAME .. ' revoked the lock on ' .. request.path .. ': ' .. request.reason
    local revoked = lock.revoke_path(request.path, state.token, notice)
    if #revoked == 0 then
        refuse({not_found = {noun = 'lock', id = request.path}})
    end

    audit.append_entry(request.audit)
    return {grants = revoked}
end)
