-- agent/register: adds an agent, starts a new session for a known agent, or resumes a live session.
-- op {agent, session, name, key, role, working_on, capabilities, host, process, kind, ttl, parent, resume, metadata,
--     is_generated}
-- returns {agent, session, name, resumed}

-- Processes and plain shells have an empty key, which identifies nobody.
local function is_same_conversation(record, op)
    return op.key ~= '' and record.key == op.key
end

-- Returns the agent that a registration continues, and whether its session is live.
--
-- That's the caller's own agent if its session has ended or the caller resumes it. Failing that, a chosen name takes
-- over from whichever agent last had it.
local function known_agent(op)
    local known = scan_under(WORK_PER_STEP, 'configured', op.name, op.key)
    local configured = #known
    known[configured + 1] = scan_under(1, 'name', op.name)[1]
    for at, entry in ipairs(known) do
        local key = entry[#entry]
        local record = get('agent', key)
        if record then
            local is_own = at <= configured or is_same_conversation(record, op)
            local live = live_session(record.session) ~= nil
            if (live and is_own and op.resume) or (not live and (is_own or not op.is_generated)) then
                return key, record, live
            end
        end
    end
end

-- Returns the agent that an owner acts for, and the owner's path.
local function parent_agent(parent)
    local id = parent.session
    local session = require_session(id)
    local above = lock.owner(id, session, parent.lane)
    if #owner.lineage(above) == OWNER_DEPTH then
        forbid('too_deep')
    end
    local record = get('agent', session.agent) or refuse({stale = {noun = 'session', id = id}})
    return session.agent, record, above
end

-- Messages can outlive the agent that they were for, and their threads still address it by name.
local function has_mail(name)
    return scan_under(1, 'inbox', 'agent:' .. name)[1] ~= nil
end

-- Returns the first free name among `name`, `name-2`, `name-3` and so on. After many tries, appends the short ID.
local function free_name(base, key, is_generated)
    for number = 1, WORK_PER_STEP do
        local name = base
        if number > 1 then
            name = base .. '-' .. text(number)
        end
        if not scan_under(1, 'name', name)[1] and not (is_generated and has_mail(name)) then
            return name
        end
    end
    return base .. '-' .. key
end

local function new_agent(op)
    local key = free_key('agent', op.agent)
    local record = {
        id = op.agent, base = op.name, key = op.key, name = free_name(op.name, key, op.is_generated), role = op.role,
        capabilities = op.capabilities, session = op.session, created_at = wall, metadata = op.metadata,
    }
    put('agent', key, record)
    -- A chosen name continues its inbox. In a new inbox, earlier messages to the agent's role don't count as unread.
    local inbox = 'agent:' .. record.name
    if op.is_generated or not get('inbox', inbox) then
        put('inbox', inbox, {read = state.seq})
    end
    return key, record
end

local function resumed(key, record, op)
    pulse(record.session, true)
    local session = edit('session', record.session)
    if session then
        session.working_on = op.working_on or session.working_on
        if op.process then
            session.process = op.process
            wake('leader')
        end
        put('session', record.session, session)
    end
    if op.metadata and op.metadata ~= record.metadata then
        record = edit('agent', key)
        record.metadata = op.metadata
        put('agent', key, record)
    end
    return {agent = key, session = record.session, name = record.name, resumed = true}
end

return step(function(op)
    if get('session', op.session) then
        forbid('id_taken')
    end
    local key, record, live, above
    if op.parent then
        key, record, above = parent_agent(op.parent)
    end
    if not record or record.name ~= op.name then
        key, record, live = known_agent(op)
        if live then
            return resumed(key, record, op)
        end
        if record then
            record = copy('agent', record)
            record.session = op.session
            -- A conversation finds its agent by the configured name, so that has to survive a return as `name-2`.
            if not is_same_conversation(record, op) then
                record.base = op.name
            end
            record.key = op.key
            record.role = op.role
            record.capabilities = op.capabilities
            record.metadata = op.metadata
            put('agent', key, record)
        else
            key, record = new_agent(op)
        end
    end
    local capabilities = {}
    for at, word in ipairs(record.capabilities) do
        capabilities[at] = word
    end
    table.sort(capabilities, before)
    put('session', op.session, {
        agent = key, name = record.name, kind = op.kind, host = op.host, ttl = op.ttl, due = now + math.floor(op.ttl / 2),
        client = op.kind == 'process' and CLIENT or nil, started_at = wall, parent = above, process = op.process,
        working_on = op.working_on, capabilities = #capabilities > 0 and capabilities or nil, role = record.role,
    })
    pulse(op.session, true)
    wake('leader')
    return {agent = key, session = op.session, name = record.name, resumed = false}
end)
