-- limiter/take: reserves the earliest time at which a limiter's quotas allow a call.
-- request {name, requests, tokens, burst, wait}
-- returns {is_reserved, delay}

return run_transaction(function(request)
    require_principal()
    local limiter = limiters.load(request.name)

    -- A call that's larger than the burst would never fit, so it starts once the earlier ones have been paid for.
    local function fits_at(spent, price)
        return spent - math.max(request.burst - price, 0)
    end
    local start = math.max(
        math.max(now, limiter.paused_until) * limits.MICROS_PER_MS,
        fits_at(limiter.requests, request.requests),
        fits_at(limiter.tokens, request.tokens)
    )

    local delay = math.ceil(start / limits.MICROS_PER_MS) - now
    local is_reserved = delay <= request.wait
    if is_reserved then
        -- Charge from the start rather than from now. Otherwise, calls that wait for one quota could overrun the other.
        limiter.requests = math.max(limiter.requests, start) + request.requests
        limiter.tokens = math.max(limiter.tokens, start) + request.tokens
        limiters.save(request.name, limiter)
    end
    return {is_reserved = is_reserved, delay = delay}
end)
