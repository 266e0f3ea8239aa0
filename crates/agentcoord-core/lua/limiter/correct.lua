-- limiter/correct: refunds an admitted call, or charges it more.
-- request {name, unused_requests, tokens}
-- returns {surplus}

return run_transaction(function(request)
    local limiter = limiters.load(request.name)
    local earliest = now * limits.MICROS_PER_MS
    limiter.requests = math.max(limiter.requests - request.unused_requests, 0)

    if request.tokens >= 0 then
        limiters.charge_tokens(limiter, earliest, request.tokens)
        limiter.tokens = math.min(limiter.tokens, earliest + limits.MAX_PRICE)
    else
        local refund = -request.tokens
        local repaid = math.min(refund, math.max(limiter.tokens - earliest, 0))
        limiter.tokens = limiter.tokens - repaid
        if limiter.paused_until <= now then
            limiter.surplus = math.min(limiter.surplus + refund - repaid, limits.MAX_PRICE)
            limiter.refunded_at = now
        end
    end

    limiters.save(request.name, limiter)
    return {surplus = limiter.surplus}
end)
