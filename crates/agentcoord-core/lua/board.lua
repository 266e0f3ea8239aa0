-- board: the board rules that several verbs share. Mirrors src/machine/board.rs.

local board = {}

-- Returns whether a principal has an inbox. Agents and people do, but AgentCoord itself doesn't.
function board.has_inbox(principal)
    return principal ~= 'system'
end

-- Returns whether an address reaches a live session. People always count as reachable.
function board.is_reachable(address)
    return string.sub(address, 1, 6) == 'human:' or scan_under(1, 'here', address)[1] ~= nil
end

board.ADDRESS_KINDS = {agent = true, role = true, human = true}

-- Resolves a name to an address: a known agent, a live session's role, or a person.
function board.resolve_address(input)
    local kind, name = string.match(input, '^(%l+):(.*)$')
    if not board.ADDRESS_KINDS[kind] then
        kind, name = nil, input
    end

    if kind == 'human' then
        return input
    end
    if kind ~= 'role' and (scan_under(1, 'name', name)[1] or succession.list_candidates('agent:' .. name)[1]) then
        return 'agent:' .. name
    end

    local role = 'role:' .. name
    if kind ~= 'agent' and board.is_reachable(role) then
        return role
    end
end

function board.add_address(list, address, limit)
    if #list < limit and not contains(list, address) then
        list[#list + 1] = address
    end
end

-- Returns a message's addressees: everyone in `to`, plus any mentions that can be resolved.
function board.resolve_addressees(to, mentions)
    local addressees = {}
    for _, input in ipairs(to) do
        local address = board.resolve_address(input)
        if not address then
            refuse({not_found = {noun = 'agent', id = input}})
        end
        board.add_address(addressees, address, math.huge)
    end

    for _, word in ipairs(mentions) do
        local address = board.resolve_address(word)
        if address then
            board.add_address(addressees, address, math.huge)
        end
    end
    return addressees
end

local function non_empty(list)
    return #list > 0 and list or nil
end

-- Returns the address of the thread's latest author, if that agent was pruned and a newer conversation has its name.
--
-- Every other participant has mail from this thread, which keeps its name from being generated again.
function board.find_replaced_author(key, thread)
    local latest = get('message', key .. '/' .. format_int(thread.count))
    local address = latest and latest.author or thread.posted_by
    local holder = succession.find_agent(address)

    if holder and holder.key ~= '' and holder.created_at > (latest or thread).posted_at then
        return address
    end
end

-- Wakes whoever can read the message that's about to be sent to an address. Returns whether anyone can.
function board.notify_readers(address)
    wake('inbox/' .. address)
    if board.is_reachable(address) then
        return true
    end

    local has_candidates = succession.wake_candidates(address)
    -- The inbox may have been pruned along with its agent.
    if has_candidates and not get('inbox', address) then
        put('inbox', address, {read = state.seq})
    end
    return has_candidates
end

-- Appends a message to a thread, which the caller must put afterwards. Returns the addressees that are away.
function board.append_message(key, thread, id, author, addressees)
    local audience = {}
    local to = {}
    local away = {}
    local departed = board.find_replaced_author(key, thread)
    for _, address in ipairs(thread.audience or {}) do
        if address ~= departed then
            audience[#audience + 1] = address
            -- A successor speaks for that participant, which mustn't find its own reply in its inbox when it returns.
            if address ~= author and not succession.is_successor(author, address) then
                to[#to + 1] = address
            end
        end
    end

    for _, address in ipairs(addressees) do
        if address ~= author then
            board.add_address(to, address, math.huge)
        end
    end

    for _, address in ipairs(to) do
        board.add_address(audience, address, limits.AUDIENCE)
        if not board.notify_readers(address) then
            away[#away + 1] = address
        end
    end
    if board.has_inbox(author) then
        board.add_address(audience, author, limits.AUDIENCE)
    end

    thread.audience = non_empty(audience)
    thread.count = thread.count + 1
    insert('message', key .. '/' .. format_int(thread.count), {
        id = id, author = author, posted_at = wall, seq = next_seq(), to = non_empty(to),
    })
    return away
end

function board.set_status(thread, status)
    if status then
        thread.status = status
        thread.resolved_at = status == 'resolved' and wall or nil
    end
end

function board.put_thread(key, thread, away)
    put('thread', key, thread)
    wake('thread/' .. key)
    return {thread = key, messages = thread.count, duplicate = false, away = away}
end

-- Returns what was already posted under an idempotency key.
function board.find_earlier_post(idempotency_key, digest)
    local existing = check_idempotency_key(idempotency_key, digest)
    if not existing then
        return nil
    end

    local thread, number = string.match(existing.key, '^(.*)/(%d+)$')
    return {thread = thread, messages = tonumber(number), duplicate = true, away = {}}
end
