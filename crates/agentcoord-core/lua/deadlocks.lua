-- deadlocks: detects requests that wait for themselves. Mirrors src/machine/lock/deadlock.rs.

-- How many of an owner's other waits are checked for requests that wait behind them.
lock.MAX_WAITS_CHECKED = 8

-- Returns whether any request is waiting for something that the requester or its ancestors hold or are waiting for.
-- Also returns true if they hold too much to check.
function lock.is_waited_for(ticket, request)
    local paths = {}
    local seen = {}
    local function add(path)
        if not seen[path] then
            seen[path] = true
            paths[#paths + 1] = path
        end
    end

    for _, path in ipairs(owner.ancestors_and_self(owner.strip_guards(request.owner))) do
        local from, to = owner.and_guards('held', path)
        local held = scan(from, to, limits.WORK_PER_STEP)
        if #held == limits.WORK_PER_STEP then
            return true
        end
        for _, entry in ipairs(held) do
            add(entry[3])
        end

        from, to = owner.and_guards('waits', path)
        local waits = {}
        for _, entry in ipairs(scan(from, to, lock.MAX_WAITS_CHECKED + 2)) do
            if entry[#entry] ~= ticket then
                waits[#waits + 1] = entry[#entry]
            end
        end
        for _, key in ipairs(#waits <= lock.MAX_WAITS_CHECKED and waits or {}) do
            for _, waited in ipairs(get('lock_ticket', key).paths) do
                add(waited)
            end
        end
    end

    local found = false
    for _, path in ipairs(paths) do
        lock.scan_overlaps('path', 1, {path}, lock.ALL_WAITER_KINDS, limits.NEVER, function(_, _, key)
            local waiter = get('lock_ticket', key)
            found = waiter ~= nil and not owner.is_at_or_above(owner.strip_guards(waiter.owner), request.owner)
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
function lock.list_waits(lane, limit)
    local from, to = owner.and_descendants('waits', lane)
    local waits = {}
    local entries = scan(from, to, limit)
    for _, entry in ipairs(entries) do
        local waiter = get('lock_ticket', entry[#entry])
        if waiter and live_session(waiter.session) then
            waits[#waits + 1] = {key = entry[#entry], record = waiter}
        end
    end
    return waits, #entries
end

-- Returns the cycle that a wait would complete, starting with the requester. Its `queued` is the ticket of a request that
-- is only part of it because of the queue's order. Without a cycle, returns nil, and whether the search was too large
-- to finish.
function lock.find_cycle(ticket, request)
    if not lock.is_waited_for(ticket, request) then
        return nil, false
    end

    local nodes = {{lane = owner.strip_guards(request.owner), agent = request.agent, name = request.name}}
    local visited = {}
    local explored = {}
    local edges_left = limits.LOCK_EDGES
    local too_complex = false
    local closing_edge

    local function spend_budget(count)
        if count > edges_left then
            too_complex = true
        end
        edges_left = math.max(0, edges_left - count)
        return too_complex
    end

    local function is_explored(waiter, path, to_holders)
        for _, mode in ipairs({'exclusive', waiter.mode}) do
            local up_to = explored[(to_holders and 'h' or 'w') .. mode .. path]
            if up_to and (to_holders or waiter.seq <= up_to) then
                return true
            end
        end
        return false
    end

    local function follow_path(node_index, wait, path, to_holders, owners)
        local waiter = wait.record
        local queued = not to_holders and wait.key or nil
        local skipped_any = false
        local kinds = (to_holders and lock.HOLDER_KINDS or lock.WAITER_KINDS)[waiter.mode]

        local is_complete = lock.scan_overlaps('path', 1, {path}, kinds, waiter.seq, function(found, is_holder, key)
            if spend_budget(1) then
                return true
            end
            local blocker = lock.resolve_blocker(waiter, found, is_holder, key, owners)
            if not blocker then
                -- It may block another waiter on this path.
                skipped_any = true
                return false
            end

            local record = blocker.record
            local lane = owner.strip_guards(record.owner)
            if owner.is_at_or_above(lane, request.owner) then
                if node_index == 1 then
                    skipped_any = true
                    return false
                end
                closing_edge = {node_index = node_index, path = path, intent = waiter.intent, queued = queued}
                return true
            end

            if not visited[lane] then
                visited[lane] = true
                nodes[#nodes + 1] = {
                    lane = lane, agent = record.agent, name = record.name, parent = node_index, path = path,
                    intent = waiter.intent, queued = queued,
                }
            end
            return false
        end)

        too_complex = too_complex or not is_complete
        if not skipped_any then
            local slot = (to_holders and 'h' or 'w') .. waiter.mode .. path
            explored[slot] = math.max(explored[slot] or 0, waiter.seq)
        end
    end

    local function follow_edges(node_index, to_holders)
        local waits = {{key = ticket, record = request}}
        if node_index > 1 then
            local count
            waits, count = lock.list_waits(nodes[node_index].lane, edges_left)
            spend_budget(count)
        end

        for _, wait in ipairs(waits) do
            local waiter = wait.record
            local owners = lineage.new(waiter.owner)
            local paths = {}
            for _, path in ipairs(waiter.paths) do
                if not is_explored(waiter, path, to_holders) then
                    paths[#paths + 1] = path
                end
            end

            for _, path in ipairs(paths) do
                if not closing_edge and not too_complex then
                    follow_path(node_index, wait, path, to_holders, owners)
                end
            end
        end
    end

    -- Start with the newest waiter, so that the older ones it finds don't have to be searched for again.
    local next_node = 1
    local to_waiters = {}
    while not closing_edge and not too_complex do
        if next_node <= #nodes then
            to_waiters[#to_waiters + 1] = next_node
            next_node = next_node + 1
            follow_edges(next_node - 1, true)
        elseif #to_waiters > 0 then
            follow_edges(table.remove(to_waiters), false)
        else
            break
        end
    end

    if not closing_edge then
        return nil, too_complex
    end

    local reversed = {}
    local node_index = closing_edge.node_index
    local path = closing_edge.path
    local intent = closing_edge.intent
    local queued = closing_edge.queued
    while node_index do
        local node = nodes[node_index]
        reversed[#reversed + 1] = {agent = node.agent, name = node.name, path = path, intent = intent}
        node_index, path, intent = node.parent, node.path, node.intent
        queued = node.queued or queued
    end

    local cycle = {queued = queued}
    for i = #reversed, 1, -1 do
        cycle[#cycle + 1] = reversed[i]
    end
    return cycle
end
