-- limiter/admit: admits and charges the calls at the front of a session's line, for as long as the quotas allow.
-- request {name, line, calls}
-- returns {admitted, delay, is_behind, is_remembered, requests_ahead}

-- Returns the time from which the quotas have allowed a call, or will, in microseconds.
local function find_start(limiter, call)
    local asked_at = math.max(now - math.min(call.waited, limits.ASKING_DELAY), 0)
    return math.max(
        math.max(asked_at, limiter.paused_until) * limits.MICROS_PER_MS,
        -- A request that's larger than the burst would never fit, so it starts once the earlier ones are paid for.
        limiter.requests - math.max(call.burst - call.requests, 0),
        -- Tokens only have to be out of debt, so a long call needs no more room than a short one.
        limiter.tokens - call.burst
    )
end

-- Remembers the oldest caller, and returns whether that has to be saved. Asking again usually changes nothing.
local function remember_oldest(limiter, line, since)
    local is_known = limiter.oldest_line == line and math.abs(since - limiter.oldest_since) <= limits.ASKING_DELAY
    if is_known and limiter.oldest_until > now + limits.OLDEST_CALLER_TTL / 2 then
        return false
    end

    limiter.oldest_line, limiter.oldest_since, limiter.oldest_until = line, since, now + limits.OLDEST_CALLER_TTL
    return true
end

return run_transaction(function(request)
    -- A line has to be able to leave after its session has ended.
    if #request.calls > 0 then
        require_principal()
    end
    local limiter = limiters.load(request.name)
    local has_rival = limiter.oldest_until > now and limiter.oldest_line ~= request.line

    local reply = {admitted = 0, delay = 0, is_behind = false}
    local waiting_since
    for _, call in ipairs(request.calls) do
        local since = math.max(now - call.waited, 0)
        local start = find_start(limiter, call)
        reply.delay = math.max(math.ceil(start / limits.MICROS_PER_MS) - now, 0)
        reply.is_behind = has_rival and limiter.oldest_since <= since

        if reply.delay > 0 or reply.is_behind then
            if not reply.is_behind and reply.delay <= call.wait then
                waiting_since = since
            end
            break
        end

        limiter.requests = math.max(limiter.requests, start) + call.requests
        limiters.charge_tokens(limiter, start, call.tokens)
        reply.admitted = reply.admitted + 1
    end

    local has_new_oldest = false
    if waiting_since then
        has_new_oldest = remember_oldest(limiter, request.line, waiting_since)
    elseif limiter.oldest_line == request.line then
        limiter.oldest_line, limiter.oldest_since, limiter.oldest_until = '', 0, 0
        has_new_oldest = true
    end
    if has_new_oldest or reply.admitted > 0 then
        limiters.save(request.name, limiter)
    end

    reply.is_remembered = waiting_since ~= nil
    reply.requests_ahead = math.max(limiter.requests - now * limits.MICROS_PER_MS, 0)
    return reply
end)
