-- succession: who reads the inbox of a process that's gone. Mirrors src/machine/succession.rs.

local succession = {}

function succession.key(address)
    return key_kinds.Successor.prefix .. address
end

-- Returns who has taken over an inbox, and the last message that it was given.
function succession.load(address)
    local record = get('key', succession.key(address))
    if record then
        return record.key, tonumber(record.digest)
    end
end

function succession.find_agent(address)
    local name = string.match(address, '^agent:(.*)$')
    local entry = name and scan_under(1, 'name', name)[1]
    return entry and get('agent', entry[#entry])
end

function succession.find_configured_name(address)
    local record = succession.find_agent(address)
    if not record then
        return string.match(address, '^agent:(.*)$')
    end
    -- A conversation has no namesakes. Its messages are for it alone, and wait until it's resumed.
    return record.key == '' and record.base or nil
end

-- Lists the addresses that share this one's configured name, including itself.
function succession.list_namesakes(address)
    local addresses = {}
    local base = succession.find_configured_name(address)
    if not base then
        return addresses
    end

    -- Senders keep using the configured name, even after the agent that had it has been pruned.
    if succession.find_configured_name('agent:' .. base) == base then
        addresses[1] = 'agent:' .. base
    end

    for _, entry in ipairs(scan_under(limits.WORK_PER_STEP, 'configured', base, '')) do
        local record = get('agent', entry[#entry])
        if record and record.name ~= base then
            addresses[#addresses + 1] = 'agent:' .. record.name
        end
    end
    return addresses
end

-- Keeps the addresses of live processes.
function succession.filter_running(addresses)
    local running = {}
    for _, address in ipairs(addresses) do
        local record = succession.find_agent(address)
        local session = record and live_session(record.session)
        if session and session.kind == 'process' then
            running[#running + 1] = address
        end
    end
    return running
end

-- Returns whether an address has an inbox, but no session to read it.
function succession.is_vacant(address)
    return not scan_under(1, 'here', address)[1] and get('inbox', address)
end

-- Returns whether `reader` has taken over an address whose agent is still gone.
function succession.is_successor(reader, address)
    return succession.load(address) == reader and succession.is_vacant(address)
end

-- Lists the live processes that share an address's configured name, and so could take over its inbox.
function succession.list_candidates(address)
    return succession.filter_running(succession.list_namesakes(address))
end

-- Wakes the processes that could take over an inbox. Returns whether there are any.
function succession.wake_candidates(address)
    local candidates = succession.list_candidates(address)
    for _, candidate in ipairs(candidates) do
        wake('inbox/' .. candidate)
    end
    return #candidates > 0
end

-- Advances the read marks of the inboxes that `reader` has taken over.
function succession.mark_inherited(reader, up_to)
    for _, address in ipairs(succession.list_namesakes(reader)) do
        local successor, delivered = succession.load(address)
        local inbox = successor == reader and get('inbox', address)
        if inbox and math.min(up_to, delivered) > inbox.read then
            put('inbox', address, {read = math.min(up_to, delivered)})
        end
    end
end
