-- lock/acquire: grants all paths if nothing blocks them. Otherwise queues the request or returns its blockers.
-- op {paths, mode, lane, intent, ttl, wait, checkout}
-- returns granted {number, token, paths, mode, ticket, deadline_at?, reacquired} | queued {ticket, tick_in?} | contended {conflicts} | deadlock {cycle}

return step(function(op)
    return lock.take_or_wait(op)
end)
