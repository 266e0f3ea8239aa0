-- audit/append: appends an entry, with its bytes unchanged.
-- request {entry}
-- returns {seq}

return run_transaction(function(request)
    if ACTOR == 'session' then
        require_actor()
    end
    return {seq = audit.append_entry(request.entry)}
end)
