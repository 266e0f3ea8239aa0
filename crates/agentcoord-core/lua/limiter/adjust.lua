-- limiter/adjust: corrects what a limiter has charged, or pauses it.
-- request {name, requests, tokens, pause, replaces_pause?}
-- returns {paused_for}

local function charge(spent, price)
    local earliest = now * limits.MICROS_PER_MS
    local charged = math.max(spent, earliest) + price
    return math.min(math.max(charged, earliest), earliest + limits.MAX_PRICE)
end

return run_transaction(function(request)
    local limiter = limiters.load(request.name)

    limiter.requests = charge(limiter.requests, request.requests)
    limiter.tokens = charge(limiter.tokens, request.tokens)
    local earlier_pause = request.replaces_pause and 0 or limiter.paused_until
    limiter.paused_until = math.max(earlier_pause, now + request.pause)

    limiters.save(request.name, limiter)
    return {paused_for = limiter.paused_until - now}
end)
