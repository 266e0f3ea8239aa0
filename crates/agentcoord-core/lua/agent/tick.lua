-- agent/tick: processes due items and does nothing else.
-- request {most}
-- returns {settled, next_in?}

return run_transaction(function(request)
    reap(request.most - limits.REAP_PER_STEP)
    local next_due = math.min(frame.earliest_time('due'), frame.earliest_time('idle'))
    return {settled = reaped, next_in = next_due < limits.NEVER and math.max(0, next_due - now) or nil}
end)
