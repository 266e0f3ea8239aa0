-- locks: the rules for file locks. Mirrors src/machine/lock/mod.rs, held.rs, grant.rs and release.rs.

-- Maximum notices kept for a shell agent's next call.
lock.MAX_NOTICES = 8

-- The place in the queue that's ahead of all others, and how many requests one transaction moves there.
lock.FRONT_OF_QUEUE = 0
lock.MAX_MOVES = 8

-- Returns the earlier of two times, either of which may be missing.
function lock.earlier_time(time, other)
    if time and other then
        return math.min(time, other)
    end
    return time or other
end

-- Returns the path of a session's lane. A claim's lane is refused once the claim has ended.
function lock.resolve_owner(id, session, lane)
    local key, token = string.match(lane, '^(%x+):(%d+)/')
    if key then
        local record = get('task', key)
        local current = record and record.session == id and record.token or nil
        if current ~= tonumber(token) then
            refuse({stale = {noun = 'task', id = key, current = current}})
        end
    end

    local path = owner.path(id, session) .. lane
    if #owner.ancestors_and_self(path) > limits.OWNER_DEPTH then
        refuse_policy('too_deep')
    end
    return path
end

-- Converts a lock to a reply.
function lock.describe_grant(record, reacquired)
    return {
        number = record.number, token = record.token, paths = record.paths, mode = record.mode, ticket = record.ticket,
        reacquired = reacquired, deadline_at = record.deadline and wall_at(record.deadline),
    }
end

-- Returns the reply to a waiting request, with the earliest deadline among the request and its blockers.
function lock.queued_reply(ticket, request, blockers)
    local tick_at = request.deadline
    for _, blocker in ipairs(blockers) do
        if blocker.is_holder then
            local record = blocker.record
            local session = get('session', record.session)
            tick_at =
                lock.earlier_time(lock.earlier_time(tick_at, record.offer or record.deadline), session and session.due)
        end
    end
    return {queued = {ticket = ticket, tick_in = tick_at and math.max(0, tick_at - now)}}
end

check_fence = function()
    if not context.fence then
        return
    end

    local key = format_int(context.fence)
    local record = get('lock', key)
    local is_held = record and not record.offer and (not record.deadline or record.deadline > now)
    if not is_held or not live_session(record.session) then
        refuse({stale = {noun = 'lock', id = key}})
    end
end

-- Looks up a lock by ID, provided that the acting session holds it.
function lock.require_own_lock(actor, id)
    local record = edit('lock', format_int(id))
    if not record or record.session ~= actor.id then
        refuse({stale = {noun = 'lock', id = format_int(id), owner = record and record.name}})
    end
    return record
end

-- Granting and releasing

-- Records paths that a holder or a waiter has freed.
function lock.free_paths(paths)
    for _, path in ipairs(paths) do
        freed_paths[#freed_paths + 1] = {path = path, from = ''}
    end
end

-- Stores the lock for a request. If `offer` is set, the lock must be confirmed before that time.
function lock.grant_lock(ticket, request, owners, offer)
    local id = next_token()
    local record = {
        number = id, token = lineage.inherited_token(owners, request.paths) or id, session = request.session,
        owner = request.owner, agent = request.agent, name = request.name, mode = request.mode, paths = request.paths,
        since = wall, ticket = ticket, intent = request.intent, offer = offer, checkout = request.checkout,
        deadline = not offer and request.ttl and now + request.ttl or nil,
    }
    insert('lock', format_int(id), record)
    return record
end

-- Revokes a path from the locks on it, up to lock number `last`. Whatever doesn't fit in this transaction is left to
-- later ones.
function lock.revoke_path(path, last, notice)
    local revoked = {}
    for _, mode in ipairs({'exclusive', 'shared'}) do
        for _, entry in ipairs(scan_under(limits.WORK_PER_STEP - #revoked, 'path', path, HOLDER_KIND_BY_MODE[mode])) do
            local key = entry[#entry]
            local record = edit('lock', key)
            if record and record.number <= last then
                revoked[#revoked + 1] = lock.revoke_from(key, record, path, notice)
            end
        end
    end

    if #revoked == limits.WORK_PER_STEP then
        put('handover', format_int(next_seq()), {paths = {path}, news = notice, last = last})
    end
    return revoked
end

-- Takes a path from one lock. An offer is revoked entirely, because its waiter can't handle a partial grant.
function lock.revoke_from(key, record, path, notice)
    local is_offer = record.offer
    if is_offer then
        delete('lock_ticket', record.ticket)
    else
        lock.notify_session(record.session, notice)
    end

    -- The holder is notified under its lock's ticket.
    wake(record.ticket)
    return {
        token = record.token, agent = record.agent, name = record.name,
        paths = lock.remove_paths(key, record, function(held)
            return is_offer or held == path
        end),
    }
end

-- Removes some paths from a lock and returns them. Removing the last path releases the lock.
function lock.remove_paths(key, record, is_removed)
    local removed = {}
    local kept = {}
    for _, path in ipairs(record.paths) do
        local into = is_removed(path) and removed or kept
        into[#into + 1] = path
    end

    if #kept == 0 then
        delete('lock', key)
    else
        record.paths = kept
        put('lock', key, record)
    end
    lock.free_paths(removed)
    return removed
end

-- Releases a lock. The transaction hands its paths over before it commits.
function lock.release_lock(key)
    local record = get('lock', key)
    if record then
        delete('lock', key)
        lock.free_paths(record.paths)
    end
end

-- Frees a removed waiter's paths for the waiters behind it.
function lock.leave_queue(waiter)
    if not waiter.offered and not waiter.look then
        lock.free_paths(waiter.paths)
    end
end

-- Removes a waiter. The waiters behind it are unblocked by the end of the transaction.
function lock.remove_waiter(key)
    local waiter = get('lock_ticket', key)
    if waiter then
        delete('lock_ticket', key)
        lock.leave_queue(waiter)
    end
end

-- Saves a notice for a shell agent's next call. A process gets wake-ups instead.
function lock.notify_session(id, notice)
    local session = edit('session', id)
    if not session or session.kind == 'process' or session.ended_at then
        return
    end

    local notices = {}
    for i, earlier in ipairs(session.news or {}) do
        notices[i] = earlier
    end
    notices[#notices + 1] = notice
    if #notices > lock.MAX_NOTICES then
        table.remove(notices, 1)
    end

    session.news = notices
    put('session', id, session)
end

-- Expires a lock that's past its deadline, or an offer that wasn't confirmed in time.
function lock.handle_due(key)
    local record = edit('lock', key)
    if not record then
        return
    end

    if extend_offer(record) then
        return put('lock', key, record)
    end

    lock.release_lock(key)
    if not record.offer then
        local more = #record.paths > 1 and ' and ' .. format_int(#record.paths - 1) .. ' more' or ''
        lock.notify_session(record.session, 'the lock on ' .. record.paths[1] .. more .. ' has expired')
        return
    end

    local waiter = edit('lock_ticket', record.ticket)
    if not waiter then
        return
    end
    -- The waiter didn't confirm in time, so move it to the back of the queue and let others go first.
    waiter.offered = nil
    waiter.seq = next_seq()
    put('lock_ticket', record.ticket, waiter)
end

-- Times out a wait that has reached its deadline.
function lock.time_out_waiter(key)
    wake(key)
    lock.remove_waiter(key)
end

-- Drops an owner's locks and waits. Whatever doesn't fit in this transaction is left to later ones.
function lock.release_owner_locks(path)
    local from, to = owner.and_lanes('waits', path)
    local waits = scan(from, to, limits.WORK_PER_STEP)
    for _, entry in ipairs(waits) do
        lock.time_out_waiter(entry[#entry])
    end

    from, to = owner.and_lanes('held', path)
    local held = scan(from, to, limits.WORK_PER_STEP)
    for _, entry in ipairs(held) do
        lock.release_lock(entry[#entry])
    end

    if math.max(#waits, #held) == limits.WORK_PER_STEP then
        put('handover', format_int(next_seq()), {paths = {}, owner = path})
    end
end

-- Returns whether a session, or anything below it, holds a lock or is waiting for one.
function lock.is_used_by(actor)
    if state.counts.locks + state.counts.lock_waiters == 0 then
        return false
    end

    for _, index in ipairs({'held', 'waits'}) do
        local from, to = owner.and_descendants(index, owner.path(actor.id, actor.session))
        if scan_unsplit(from, to, 1)[1] then
            return true
        end
    end
    return false
end

-- Drops the locks and waits of a claim's owner. Its descendant sessions keep their locks.
function lock.release_claim_locks(id, key, token)
    if id == task.session_without_locks or state.counts.locks + state.counts.lock_waiters == 0 then
        return
    end

    local session = get('session', id)
    if session then
        lock.release_owner_locks(owner.path(id, session) .. key .. ':' .. format_int(token) .. '/')
    end
end

-- Requests

-- Grants a request if nothing blocks it. Otherwise returns nil and some of its blockers.
function lock.try_acquire(ticket, request)
    local owners = lineage.new(request.owner)
    local held
    if not request.look then
        held = lineage.find_same_lock(owners, request)
        if not held and lineage.is_upgrade(owners, request) then
            refuse_policy('lock_upgrade')
        end
    end

    local blockers, is_clear = lock.find_blockers(request, lock.CONFLICTING_KINDS[request.mode], lock.MAX_CONFLICTS)
    if not is_clear then
        return nil, blockers
    end
    if request.look then
        return 'free'
    end

    if not held then
        return {granted = lock.describe_grant(lock.grant_lock(ticket, request, owners), false)}
    end
    if request.ttl then
        held = copy('lock', held)
        held.deadline = request.ttl and now + request.ttl
        put('lock', format_int(held.number), held)
    end
    return {granted = lock.describe_grant(held, true)}
end

-- Converts a blocker to the form used in replies.
function lock.describe_conflict(blocker)
    local record = blocker.record
    return {
        path = blocker.path, agent = record.agent, name = record.name, waiting = not blocker.is_holder,
        intent = record.intent, since = record.since,
        deadline_at = blocker.is_holder and record.deadline and wall_at(record.deadline) or nil,
    }
end

-- Answers a blocked request that doesn't wait. It may still pass waiters that can't get their locks before it's done.
function lock.refuse_or_pass(ticket, request, blockers)
    local conflicts = {}
    local is_free = true
    for i, blocker in ipairs(blockers) do
        conflicts[i] = lock.describe_conflict(blocker)
        is_free = is_free and not blocker.is_holder
    end

    local answer
    if is_free and lock.find_cycle(ticket, request) then
        request.seq = lock.FRONT_OF_QUEUE
        answer = lock.try_acquire(ticket, request)
    end
    return answer or {contended = {conflicts = conflicts}}
end

-- Rechecks a waiter that has no offer. Its blockers may be gone, or may now be waiting for it.
function lock.recheck_waiter(ticket, moves_left)
    local waiter = get('lock_ticket', ticket)
    local answer, blockers = lock.try_acquire(ticket, waiter)
    if answer then
        delete('lock_ticket', ticket)
        return answer
    end

    -- A request that has become too complex to search keeps waiting, since it was already accepted.
    local cycle = lock.find_cycle(ticket, waiter)
    if cycle and not cycle.queued then
        lock.remove_waiter(ticket)
        return {deadlock = {cycle = cycle}}
    end
    if not cycle or moves_left == 0 then
        return lock.queued_reply(ticket, waiter, blockers)
    end

    local moved = edit('lock_ticket', cycle.queued)
    moved.seq = lock.FRONT_OF_QUEUE
    lock.free_paths(moved.paths)
    put('lock_ticket', cycle.queued, moved)
    return lock.recheck_waiter(ticket, moves_left - 1)
end

-- Grants or queues a new request. If it's blocked and doesn't want to wait, returns its blockers.
function lock.acquire_or_enqueue(body, look)
    local actor = require_actor()
    local request = {
        seq = limits.NEVER, owner = lock.resolve_owner(actor.id, actor.session, body.lane), session = actor.id,
        agent = actor.session.agent, name = actor.session.name, mode = body.mode, paths = body.paths, since = wall,
        intent = body.intent, ttl = body.ttl, deadline = body.wait and now + body.wait, look = look,
        checkout = body.checkout,
    }

    local ticket = ticket_for(request_number)
    local answer, blockers = lock.try_acquire(ticket, request)
    if answer then
        return answer
    end
    if #blockers == 0 then
        refuse_policy('too_complex')
    end

    if body.wait == 0 then
        return lock.refuse_or_pass(ticket, request, blockers)
    end

    request.seq = next_seq()
    local cycle, too_complex = lock.find_cycle(ticket, request)
    if too_complex then
        refuse_policy('too_complex')
    elseif cycle and not cycle.queued then
        return {deadlock = {cycle = cycle}}
    end

    put('lock_ticket', ticket, request)
    if cycle then
        return lock.recheck_waiter(ticket, lock.MAX_MOVES)
    end
    return lock.queued_reply(ticket, request, blockers)
end
