-- deadlocks: detects requests that wait for themselves. Mirrors src/machine/lock/deadlock.rs.

-- How many of an owner's other waits are checked for requests that wait behind them.
lock.WAITING = 8

-- Returns whether any request is waiting for something that the requester or its ancestors hold or are waiting for.
-- Also returns true if they hold too much to check.
function lock.is_waited_for(ticket, asked)
    local paths, seen = {}, {}
    local function add(path)
        if not seen[path] then
            seen[path] = true
            paths[#paths + 1] = path
        end
    end
    for _, path in ipairs(owner.lineage(owner.lane(asked.owner))) do
        local from, to = owner.guards('held', path)
        local held = scan(from, to, WORK_PER_STEP)
        if #held == WORK_PER_STEP then
            return true
        end
        for _, entry in ipairs(held) do
            add(entry[3])
        end
        from, to = owner.guards('waits', path)
        local waits = {}
        for _, entry in ipairs(scan(from, to, lock.WAITING + 2)) do
            if entry[#entry] ~= ticket then
                waits[#waits + 1] = entry[#entry]
            end
        end
        for _, key in ipairs(#waits <= lock.WAITING and waits or {}) do
            for _, waited in ipairs(get('lock_ticket', key).paths) do
                add(waited)
            end
        end
    end
    local found = false
    for _, path in ipairs(paths) do
        lock.walk('path', 1, {path}, lock.ANY_WAITER, NEVER, function(_, _, key)
            local waiter = get('lock_ticket', key)
            found = waiter ~= nil and not owner.is_above(owner.lane(waiter.owner), asked.owner)
            return found
        end)
        if found then
            break
        end
    end
    return found
end

-- Returns what a lane and its descendants are waiting for, and how many entries were read. A session that has ended
-- isn't waiting for anything.
function lock.waits_below(lane, most)
    local from, to = owner.below('waits', lane)
    local waits, entries = {}, scan(from, to, most)
    for _, entry in ipairs(entries) do
        local waiter = get('lock_ticket', entry[#entry])
        if waiter and live_session(waiter.session) then
            waits[#waits + 1] = waiter
        end
    end
    return waits, #entries
end

-- Returns the cycle that a wait would complete, starting with the requester. Otherwise returns nil, and whether the
-- search was too large to finish.
function lock.find_cycle(ticket, asked)
    if not lock.is_waited_for(ticket, asked) then
        return nil, false
    end
    local nodes = {{lane = owner.lane(asked.owner), agent = asked.agent, name = asked.name}}
    local known, done, left, too_complex, closed = {}, {}, LOCK_EDGES, false, nil

    local function spend(count)
        if count > left then
            too_complex = true
        end
        left = math.max(0, left - count)
        return too_complex
    end
    local function is_done(waiter, path, to_holders)
        for _, mode in ipairs({'exclusive', waiter.mode}) do
            local up_to = done[(to_holders and 'h' or 'w') .. mode .. path]
            if up_to and (to_holders or waiter.seq <= up_to) then
                return true
            end
        end
        return false
    end
    local function follow_path(at, waiter, path, to_holders, owners)
        local passed_over = false
        local kinds = (to_holders and lock.HOLDERS or lock.WAITERS)[waiter.mode]
        local all = lock.walk('path', 1, {path}, kinds, waiter.seq, function(met, holds, key)
            if spend(1) then
                return true
            end
            local blocker = lock.blocker(waiter, met, holds, key, owners)
            if not blocker then
                -- It may block another waiter on this path.
                passed_over = true
                return false
            end
            local record = blocker.record
            local lane = owner.lane(record.owner)
            if owner.is_above(lane, asked.owner) then
                if at == 1 then
                    passed_over = true
                    return false
                end
                closed = {at = at, path = path, intent = waiter.intent}
                return true
            end
            if not known[lane] then
                known[lane] = true
                nodes[#nodes + 1] = {
                    lane = lane, agent = record.agent, name = record.name, parent = at, path = path, intent = waiter.intent,
                }
            end
            return false
        end)
        too_complex = too_complex or not all
        if not passed_over then
            local slot = (to_holders and 'h' or 'w') .. waiter.mode .. path
            done[slot] = math.max(done[slot] or 0, waiter.seq)
        end
    end
    local function follow(at, to_holders)
        local waits = {asked}
        if at > 1 then
            local count
            waits, count = lock.waits_below(nodes[at].lane, left)
            spend(count)
        end
        for _, waiter in ipairs(waits) do
            local owners, paths = above.of(waiter.owner), {}
            for _, path in ipairs(waiter.paths) do
                if not is_done(waiter, path, to_holders) then
                    paths[#paths + 1] = path
                end
            end
            for _, path in ipairs(paths) do
                if not closed and not too_complex then
                    follow_path(at, waiter, path, to_holders, owners)
                end
            end
        end
    end

    -- Start with the newest waiter, so that the older ones it finds don't have to be searched for again.
    local next_node, to_waiters = 1, {}
    while not closed and not too_complex do
        if next_node <= #nodes then
            to_waiters[#to_waiters + 1] = next_node
            next_node = next_node + 1
            follow(next_node - 1, true)
        elseif #to_waiters > 0 then
            follow(table.remove(to_waiters), false)
        else
            break
        end
    end
    if not closed then
        return nil, too_complex
    end
    local backwards, at, path, intent = {}, closed.at, closed.path, closed.intent
    while at do
        local node = nodes[at]
        backwards[#backwards + 1] = {agent = node.agent, name = node.name, path = path, intent = intent}
        at, path, intent = node.parent, node.path, node.intent
    end
    local cycle = {}
    for from_end = #backwards, 1, -1 do
        cycle[#cycle + 1] = backwards[from_end]
    end
    return cycle
end
