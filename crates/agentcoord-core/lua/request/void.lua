-- request/void: resolves a request that won't be retried. Either it has already run, or it never will.
-- request {client, request}
-- returns {settled}

return run_transaction(function(request)
    if ACTOR ~= 'system' then
        refuse_policy('system_only')
    end

    local key = replay_slot_key(request.client, request.request)
    local slot = get('ring', key)
    if slot and slot.request >= request.request then
        return {settled = true}
    end

    put('ring', key, {request = request.request, digest = '', answer = ''})
    if not get('client', request.client) then
        put('client', request.client, {expires = now + 2 * limits.REPLAY_TTL})
    end
    return {settled = false}
end)
