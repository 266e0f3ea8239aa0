-- lock/wait: waits until paths are free, without taking them.
-- request {paths, mode, lane, intent, wait}
-- returns free | queued {ticket, tick_in?} | contended {conflicts} | deadlock {cycle}

return run_transaction(function(request)
    return lock.acquire_or_enqueue(request, 'waiting')
end)
