-- audit/append: appends an entry, with its bytes unchanged.
-- request {entry, loss}
-- returns {seq}

return run_transaction(function(request)
    if ACTOR == 'session' then
        require_actor()
    end
    if request.loss then
        key_table.put(key_kinds.DataLoss, '', {at = wall, reason = request.loss}, limits.NEVER)
    end
    return {seq = audit.append_entry(request.entry)}
end)
