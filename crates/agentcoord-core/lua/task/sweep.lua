-- task/sweep: moves the next batch of tasks that have been paused or resumed.
-- request {tag}
-- returns {has_changed, has_more}

return run_transaction(function(request)
    return {has_changed = false, has_more = pauses.sweep_tag(request.tag)}
end)
