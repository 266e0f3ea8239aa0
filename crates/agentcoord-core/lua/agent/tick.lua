-- agent/tick: processes due items and does nothing else.
-- op {most}
-- returns {settled, next_in?}

return step(function(op)
    reap(op.most - REAP_PER_STEP)
    local next_due = math.min(frame.first_time('due'), frame.first_time('idle'))
    return {settled = settled, next_in = next_due < NEVER and math.max(0, next_due - now) or nil}
end)
