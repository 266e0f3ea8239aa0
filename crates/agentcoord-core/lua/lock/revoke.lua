-- lock/revoke: removes a path from every lock on it. Only a person may do this.
-- op {path, reason, audit}
-- returns {grants}

return step(function(op)
    if ACTOR ~= 'human' then
        forbid('revoke_humans_only')
    end
    local news = 'human:' .. ACTOR_NAME .. ' revoked the lock on ' .. op.path .. ': ' .. op.reason
    local revoked = lock.take_path(op.path, state.token, news)
    if #revoked == 0 then
        refuse({not_found = {noun = 'lock', id = op.path}})
    end
    audit.record(op.audit)
    return {grants = revoked}
end)
