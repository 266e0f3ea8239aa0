-- agent/heartbeat: records a heartbeat, and progress if the caller made any.
-- request {progress, handlers, is_complete, tags, is_service, worker, runs}
-- returns {ttl}

local function record_handlers(session, request)
    local pulse = edit('pulse', session)
    local earlier = {unpack(pulse.handlers or {})}

    local handlers = {}
    for _, report in ipairs(request.handlers or {}) do
        local handler = {
            token = report.token,
            progress = math.max(0, now - report.quiet_for),
            busy_until = report.busy_for and now + report.busy_for,
            is_waiting = report.is_waiting,
            step = report.step,
            step_since = report.step_for and math.max(0, now - report.step_for),
            limiter = report.limiter,
            limited_since = report.limiter and math.max(0, now - report.limited_for),
        }
        -- A worker doesn't know what its commands have reported themselves.
        for position, known in ipairs(earlier) do
            if known.token == report.token then
                table.remove(earlier, position)
                handler.progress = math.max(handler.progress, known.progress)
                handler.busy_until = handler.busy_until or known.busy_until
                if not request.is_complete then
                    handler.step = known.step
                    handler.step_since = known.step_since
                end
                break
            end
        end
        handlers[#handlers + 1] = handler
    end

    if not request.is_complete then
        -- The worker has put its quietest handlers first, so those are the last to be cut off.
        for _, handler in ipairs(handlers) do
            earlier[#earlier + 1] = handler
        end
        handlers = earlier
    end

    if request.worker then
        pulse.worker = {at = now, report = request.worker}
    end
    pulse.handlers = #handlers > 0 and {unpack(handlers, 1, math.min(#handlers, limits.WORK_PER_STEP))} or nil
    put('pulse', session, pulse)
end

-- Postpones a process's liveness check if it would come before the next heartbeat.
local function postpone_check(key, session)
    if session.kind == 'process' and session.due < now + math.floor(session.ttl / 3) then
        session = edit('session', key)
        check_heartbeat(session, now)
        put('session', key, session)
        -- The hint may be the old time. This makes the commit look it up again.
        state.next_due = 0
    end
end

return run_transaction(function(request)
    local actor = require_actor_without_heartbeat()
    record_actor_heartbeat(actor, request.progress)
    record_handlers(actor.id, request)
    workers.enlist(actor.id, actor.session, request)
    workers.record_runs(actor.id, request.runs)
    if request.worker then
        workers.sample_backlog()
    end
    postpone_check(actor.id, actor.session)
    return {ttl = actor.session.ttl}
end)
