-- workflow/restart: cancels what a task has started, forgets its saved steps and retries it.
-- request {key}
-- returns {key, status}

return run_transaction(function(request)
    local reply = workflow.start_over(request.key, {})
    return reply
end)
