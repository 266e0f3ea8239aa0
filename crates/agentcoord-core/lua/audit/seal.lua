-- audit/seal: stores seals that follow on from the last ones and belong to existing entries.
-- request {after, hashes, labels}
-- returns {sealed}

return run_transaction(function(request)
    if ACTOR == 'session' then
        refuse_policy('sealed_by_no_agent')
    end

    local sealed = state.sealed
    local last_sealed = request.after + #request.hashes / limits.HASH_DIGITS
    if request.after == sealed and last_sealed <= state.audit then
        local key = format_int(math.floor(request.after / limits.SEAL_RUN) + 1)
        local seal = get('seal', key)
        put('seal', key, {
            hashes = (seal and seal.hashes or '') .. request.hashes,
            labels = (seal and seal.labels or '') .. request.labels,
        })
        sealed = last_sealed
    end

    state.sealed = sealed
    return {sealed = sealed}
end)
