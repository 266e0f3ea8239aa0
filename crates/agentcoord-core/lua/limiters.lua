-- limiters: what the verbs of rate limiters share. Mirrors src/machine/limiter.rs.

local limiters = {}

-- Reads a limiter, without any surplus that has lapsed.
function limiters.load(name)
    local limiter = key_table.get(key_kinds.Limiter, name) or cjson.decode(key_kinds.Limiter.defaults)
    if now >= limiter.refunded_at + limits.SURPLUS_TTL or limiter.paused_until > limiter.refunded_at then
        limiter.surplus = 0
    end
    return limiter
end

-- Charges for tokens from `start` on, after using up the surplus.
function limiters.charge_tokens(limiter, start, price)
    local covered = math.min(price, limiter.surplus)
    limiter.surplus = limiter.surplus - covered
    limiter.tokens = math.max(limiter.tokens, start) + price - covered
end

-- Stores a limiter for as long as it can affect a call.
function limiters.save(name, limiter)
    local paid_at = math.ceil(math.max(limiter.requests, limiter.tokens) / limits.MICROS_PER_MS)
    -- A waiting call may be charged from a moment ago, which mustn't overlap with what has been spent already.
    local busy_until = math.max(paid_at, limiter.paused_until) + limits.ASKING_DELAY
    local surplus_until = limiter.surplus > 0 and limiter.refunded_at + limits.SURPLUS_TTL or 0
    key_table.put(key_kinds.Limiter, name, limiter, math.max(busy_until, surplus_until, limiter.oldest_until))
end
