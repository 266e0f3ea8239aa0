-- lock/acquire: grants all paths if nothing blocks them. Otherwise queues the request or returns its blockers.
-- request {paths, mode, lane, intent, ttl, wait, checkout}
-- returns granted {number, token, paths, mode, ticket, deadline_at?, reacquired} | queued {ticket, tick_in?}
--     | contended {conflicts} | deadlock {cycle}

return run_transaction(function(request)
    return lock.acquire_or_enqueue(request)
end)
