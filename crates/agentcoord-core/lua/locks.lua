-- locks: the rules for file locks. Mirrors src/machine/lock/mod.rs and handover.rs.

-- Maximum freed paths handled per step.
lock.PATHS_PER_STEP = 4 * WORK_PER_STEP
-- Maximum notices kept for a shell agent's next call.
lock.NEWS = 8
-- The extra cost of an offer, which writes as much as three checks read.
lock.OFFER_COST = 2

-- Returns the earlier of two times, either of which may be missing.
function lock.earlier(at, other)
    if at and other then
        return math.min(at, other)
    end
    return at or other
end

-- Returns the path of a session's lane. A claim's lane is refused once the claim has ended.
function lock.owner(id, session, lane)
    local key, token = string.match(lane, '^(%x+):(%d+)/')
    if key then
        local record = get('task', key)
        local current = record and record.session == id and record.token or nil
        if current ~= tonumber(token) then
            refuse({stale = {noun = 'task', id = key, current = current}})
        end
    end
    local path = owner.path(id, session) .. lane
    if #owner.lineage(path) > OWNER_DEPTH then
        forbid('too_deep')
    end
    return path
end

-- Converts a lock to a reply.
function lock.granted(record, reacquired)
    return {
        number = record.number, token = record.token, paths = record.paths, mode = record.mode, ticket = record.ticket,
        reacquired = reacquired, deadline_at = record.deadline and wall_at(record.deadline),
    }
end

-- Returns the reply to a waiting request, with the earliest deadline among the request and its blockers.
function lock.queued(ticket, asked, in_the_way)
    local tick_at = asked.deadline
    for _, blocker in ipairs(in_the_way) do
        if blocker.holds then
            local record = blocker.record
            local session = get('session', record.session)
            tick_at = lock.earlier(lock.earlier(tick_at, record.offer or record.deadline), session and session.due)
        end
    end
    return {queued = {ticket = ticket, tick_in = tick_at and math.max(0, tick_at - now)}}
end

check_fence = function()
    if FENCE == '' then
        return
    end
    local record = get('lock', FENCE)
    local holds = record and not record.offer and (not record.deadline or record.deadline > now)
    if not holds or not live_session(record.session) then
        refuse({stale = {noun = 'lock', id = FENCE}})
    end
end

-- Looks up a lock by ID, provided that the acting session holds it.
function lock.owned(actor, id)
    local record = edit('lock', text(id))
    if not record or record.session ~= actor.id then
        refuse({stale = {noun = 'lock', id = text(id), owner = record and record.name}})
    end
    return record
end

-- Handover

-- Records paths that a holder or a waiter has freed.
function lock.free(paths)
    for _, path in ipairs(paths) do
        freed[#freed + 1] = {path = path, from = ''}
    end
end

-- Returns whether a waiter is still waiting its turn.
function lock.waits(waiter)
    return not waiter.offered and waiter.look ~= 'free'
end

-- Stores the lock for a request. If `offer` is set, the lock must be confirmed before that time.
function lock.grant(ticket, asked, owners, offer)
    local id = next_token()
    local record = {
        number = id, token = above.token(owners, asked.paths) or id, session = asked.session,
        owner = asked.owner, agent = asked.agent, name = asked.name, mode = asked.mode, paths = asked.paths, since = wall,
        ticket = ticket, intent = asked.intent, offer = offer, checkout = asked.checkout,
        deadline = not offer and asked.ttl and now + asked.ttl or nil,
    }
    insert('lock', text(id), record)
    return record
end

-- Offers the lock to a waiter if nothing blocks it. Removes the waiter if its session has ended.
--
-- With `chase`, also checks the waits of the holders that block it. This waiter doesn't block them, since it's waiting
-- for them. A waiter that's skipped here will be found when it asks again.
function lock.pass_to(key, chase)
    checks_left = math.max(0, checks_left - 1)
    local waiter = edit('lock_ticket', key)
    if not waiter or not lock.waits(waiter) then
        return
    end
    if not live_session(waiter.session) then
        delete('lock_ticket', key)
        return lock.free(waiter.paths)
    end
    local in_the_way, none = lock.blockers(waiter, lock.EVERYTHING[waiter.mode], chase and lock.CONFLICTS or 1)
    for _, blocker in ipairs(chase and in_the_way or {}) do
        if blocker.holds then
            local from, to = owner.below('waits', blocker.record.owner)
            for _, entry in ipairs(scan(from, to, WORK_PER_STEP)) do
                lock.pass_to(entry[#entry], false)
            end
        end
    end
    if not none then
        return
    end
    wake(key)
    if waiter.look then
        waiter.look = 'free'
        waiter.deadline = offer_until()
        return put('lock_ticket', key, waiter)
    end
    local owners = above.of(waiter.owner)
    if above.same_lock(owners, waiter) or above.forbid(owners, waiter) then
        -- The owners have since acquired locks through other requests. The waiter gets its reply when it asks again.
        return
    end
    checks_left = math.max(0, checks_left - lock.OFFER_COST)
    waiter.offered = lock.grant(key, waiter, owners, offer_until()).number
    put('lock_ticket', key, waiter)
end

-- Checks the waiters in a range, in order. Returns where it stopped if the step runs out of budget.
function lock.pass_to_all(at, to)
    while before(at, to) do
        local entry = scan(at, to, 1)[1]
        if not entry then
            return
        end
        local raw = table.concat(entry, '\0')
        if checks_left == 0 then
            return raw
        end
        lock.pass_to(entry[#entry], true)
        at = raw .. '\0'
    end
end

-- Checks the waiters that could be next for a path: those that don't take a lock, the oldest exclusive waiter, and the
-- shared waiters ahead of it. Returns where it stopped if the step runs out of budget.
function lock.pass_to_first(path, from)
    local onlookers, taking = under('path', path, ONLOOKING)
    local reached = lock.pass_to_all(before(onlookers, from) and from or onlookers, taking)
    if reached then
        return reached
    end
    local first = scan_under(1, 'path', path, 'w')[1]
    local bound = pad(NEVER)
    if first then
        if checks_left == 0 then
            return before(from, taking) and taking or from
        end
        bound = first[4]
        lock.pass_to(first[#first], true)
    end
    local at = under('path', path, 'ws')
    if before(at, from) then
        at = from
    end
    return lock.pass_to_all(at, 'path\0' .. path .. '\0ws\0' .. bound)
end

-- Checks the waiters that a freed path may unblock. Returns where it stopped if the step runs out of budget.
function lock.pass_on(path, from)
    for _, spot in ipairs(lock.spots(path)) do
        local at, to = lock.range('path', spot)
        if before(from, to) and not spot.below then
            local reached = lock.pass_to_first(spot.path, from)
            if reached then
                return reached
            end
        elseif before(from, to) then
            if before(at, from) then
                at = from
            end
            local entry = scan(at, to, 1)[1]
            while entry do
                local reached = lock.pass_to_first(entry[2], at)
                if reached then
                    return reached
                end
                checks_left = math.max(0, checks_left - 1)
                at = 'path\0' .. entry[2] .. '\1'
                entry = scan(at, to, 1)[1]
            end
        end
    end
end

-- Grants the freed paths to every waiter that's no longer blocked. Work that doesn't fit in this step is saved in a
-- record that's due immediately.
hand_over = function()
    if state.counts.lock_waiters == 0 then
        freed = {}
    end
    local left = lock.PATHS_PER_STEP
    while #freed > 0 do
        local item = table.remove(freed, 1)
        local reached = item.from
        if left > 0 then
            reached = lock.pass_on(item.path, item.from)
            left = left - 1
        end
        if reached then
            table.insert(freed, 1, {path = item.path, from = reached})
            break
        end
    end
    if #freed > 0 then
        local record = {paths = {}}
        if freed[1].from ~= '' then
            record.from = freed[1].from
        end
        for at, item in ipairs(freed) do
            record.paths[at] = item.path
        end
        freed = {}
        put('handover', text(next_seq()), record)
    end
end

-- Revokes a path from the locks on it, up to lock number `last`. Whatever doesn't fit in this step is left to later
-- ones. An offer is revoked entirely, because its waiter wouldn't know that part of it was missing.
function lock.take_path(path, last, news)
    local revoked = {}
    for _, mode in ipairs({'exclusive', 'shared'}) do
        for _, entry in ipairs(scan_under(WORK_PER_STEP - #revoked, 'path', path, HOLDING[mode])) do
            local key = entry[#entry]
            local record = edit('lock', key)
            if record and record.number <= last then
                local is_offer = record.offer
                if is_offer then
                    delete('lock_ticket', record.ticket)
                else
                    lock.notify(record.session, news)
                end
                -- The holder is notified under its lock's ticket.
                wake(record.ticket)
                revoked[#revoked + 1] = {
                    token = record.token, agent = record.agent, name = record.name,
                    paths = lock.take_away(key, record, function(held)
                        return is_offer or held == path
                    end),
                }
            end
        end
    end
    if #revoked == WORK_PER_STEP then
        put('handover', text(next_seq()), {paths = {path}, news = news, last = last})
    end
    return revoked
end

-- Resumes work left over from an earlier step.
function lock.resume(key)
    local record = get('handover', key)
    if not record then
        return
    end
    delete('handover', key)
    if record.owner then
        return lock.end_owner(record.owner)
    elseif record.news then
        return lock.take_path(record.paths[1], record.last, record.news)
    end
    for at, path in ipairs(record.paths) do
        freed[#freed + 1] = {path = path, from = at == 1 and record.from or ''}
    end
end

-- Removes some paths from a lock and returns them. Removing the last path releases the lock.
function lock.take_away(key, record, is_taken)
    local taken, kept = {}, {}
    for _, path in ipairs(record.paths) do
        local into = is_taken(path) and taken or kept
        into[#into + 1] = path
    end
    if #kept == 0 then
        delete('lock', key)
    else
        record.paths = kept
        put('lock', key, record)
    end
    lock.free(taken)
    return taken
end

-- Releases a lock. The step hands its paths over before it commits.
function lock.drop_lock(key)
    local record = get('lock', key)
    if record then
        delete('lock', key)
        lock.free(record.paths)
    end
end

-- Frees a removed waiter's paths for the waiters behind it.
function lock.leave(waiter)
    if not waiter.offered and not waiter.look then
        lock.free(waiter.paths)
    end
end

-- Removes a waiter. The waiters behind it are unblocked by the end of the step.
function lock.drop_ticket(key)
    local waiter = get('lock_ticket', key)
    if waiter then
        delete('lock_ticket', key)
        lock.leave(waiter)
    end
end

-- Saves a notice for a shell agent's next call. A process gets wake-ups instead.
function lock.notify(id, news)
    local session = edit('session', id)
    if not session or session.kind == 'process' or session.ended_at then
        return
    end
    local all = {}
    for at, line in ipairs(session.news or {}) do
        all[at] = line
    end
    all[#all + 1] = news
    if #all > lock.NEWS then
        table.remove(all, 1)
    end
    session.news = all
    put('session', id, session)
end

-- Expires a lock that's past its deadline, or an offer that wasn't confirmed in time.
function lock.overdue(key)
    local record = edit('lock', key)
    if not record then
        return
    end
    if is_prolonged(record) then
        return put('lock', key, record)
    end
    lock.drop_lock(key)
    if not record.offer then
        local more = #record.paths > 1 and ' and ' .. text(#record.paths - 1) .. ' more' or ''
        lock.notify(record.session, 'the lock on ' .. record.paths[1] .. more .. ' has expired')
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
function lock.give_up(key)
    wake(key)
    lock.drop_ticket(key)
end

-- Drops an owner's locks and waits. Whatever doesn't fit in this step is left to later ones.
function lock.end_owner(path)
    local from, to = owner.within('waits', path)
    local waits = scan(from, to, WORK_PER_STEP)
    for _, entry in ipairs(waits) do
        lock.give_up(entry[#entry])
    end
    from, to = owner.within('held', path)
    local held = scan(from, to, WORK_PER_STEP)
    for _, entry in ipairs(held) do
        lock.drop_lock(entry[#entry])
    end
    if math.max(#waits, #held) == WORK_PER_STEP then
        put('handover', text(next_seq()), {paths = {}, owner = path})
    end
end

-- Drops the locks and waits of a claim's owner. Its descendant sessions keep their locks.
function lock.end_claim(id, key, token)
    if state.counts.locks + state.counts.lock_waiters == 0 then
        return
    end
    local session = get('session', id)
    if session then
        lock.end_owner(owner.path(id, session) .. key .. ':' .. text(token) .. '/')
    end
end

-- Requests

-- Grants a request if nothing blocks it. Otherwise returns nil and some of its blockers.
function lock.try_lock(ticket, asked)
    local owners, held = above.of(asked.owner), nil
    if not asked.look then
        held = above.same_lock(owners, asked)
        if not held and above.forbid(owners, asked) then
            forbid('lock_upgrade')
        end
    end
    local in_the_way, none = lock.blockers(asked, lock.EVERYTHING[asked.mode], lock.CONFLICTS)
    if not none then
        return nil, in_the_way
    end
    if asked.look then
        return 'free'
    end
    if not held then
        return {granted = lock.granted(lock.grant(ticket, asked, owners), false)}
    end
    if asked.ttl then
        held = copy('lock', held)
        held.deadline = asked.ttl and now + asked.ttl
        put('lock', text(held.number), held)
    end
    return {granted = lock.granted(held, true)}
end

-- Converts a blocker to the form used in replies.
function lock.conflict(blocker)
    local record = blocker.record
    return {
        path = blocker.path, agent = record.agent, name = record.name, waiting = not blocker.holds,
        intent = record.intent, since = record.since,
        deadline_at = blocker.holds and record.deadline and wall_at(record.deadline) or nil,
    }
end

-- Grants or queues a new request. If it's blocked and doesn't want to wait, returns its blockers.
function lock.take_or_wait(op, look)
    local actor = acting()
    local asked = {
        seq = NEVER, owner = lock.owner(actor.id, actor.session, op.lane), session = actor.id,
        agent = actor.session.agent, name = actor.session.name, mode = op.mode, paths = op.paths, since = wall,
        intent = op.intent, ttl = op.ttl, deadline = op.wait and now + op.wait, look = look,
        checkout = op.checkout,
    }
    local ticket = ticket_of(request)
    local answer, in_the_way = lock.try_lock(ticket, asked)
    if answer then
        return answer
    end
    if #in_the_way == 0 then
        forbid('too_complex')
    end
    if op.wait == 0 then
        local conflicts = {}
        for at, blocker in ipairs(in_the_way) do
            conflicts[at] = lock.conflict(blocker)
        end
        return {contended = {conflicts = conflicts}}
    end
    asked.seq = next_seq()
    local cycle, too_complex = lock.find_cycle(ticket, asked)
    if too_complex then
        forbid('too_complex')
    elseif cycle then
        return {deadlock = {cycle = cycle}}
    end
    put('lock_ticket', ticket, asked)
    return lock.queued(ticket, asked, in_the_way)
end
