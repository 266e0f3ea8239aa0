-- agent/register: adds an agent, starts a new session for a known agent, or resumes a live session.
-- request {agent, session, name, key, role, working_on, capabilities, host, process, kind, ttl, parent, resume,
--     metadata, is_generated, former_name}
-- returns {agent, session, name, resumed}

-- Processes and plain shells have an empty key, which identifies nobody.
local function is_same_conversation(record, request)
    return request.key ~= '' and record.key == request.key
end

-- Returns the agent that a registration continues, and whether its session is live.
--
-- That's the caller's own agent if its session has ended or the caller resumes it. Failing that, a chosen name takes
-- over from whichever agent last had it.
local function find_existing_agent(request)
    if request.former_name then
        local entry = scan_under(1, 'name', request.former_name)[1]
        if not entry then
            return
        end
        local record = get('agent', entry[#entry])
        if record and not live_session(record.session) then
            return entry[#entry], record, false
        end
    end

    local candidates = scan_under(limits.WORK_PER_STEP, 'configured', request.name, request.key)
    local configured_count = #candidates
    candidates[configured_count + 1] = scan_under(1, 'name', request.name)[1]

    for i, entry in ipairs(candidates) do
        local key = entry[#entry]
        local record = get('agent', key)
        if record then
            local is_own = i <= configured_count or is_same_conversation(record, request)
            local is_live = live_session(record.session) ~= nil
            if (is_live and is_own and request.resume) or (not is_live and (is_own or not request.is_generated)) then
                return key, record, is_live
            end
        end
    end
end

-- Returns the agent that an owner acts for, and the owner's path.
local function resolve_parent(parent)
    local id = parent.session
    local session = require_session(id)
    local parent_path = lock.resolve_owner(id, session, parent.lane)
    if #owner.ancestors_and_self(parent_path) == limits.OWNER_DEPTH then
        refuse_policy('too_deep')
    end

    local record = get('agent', session.agent) or refuse({stale = {noun = 'session', id = id}})
    return session.agent, record, parent_path
end

-- Messages can outlive the agent that they were for, and their threads still address it by name.
local function has_mail(name)
    return scan_under(1, 'inbox', 'agent:' .. name)[1] ~= nil
end

-- Returns the first free name among `name`, `name-2`, `name-3` and so on. After many tries, appends the short ID.
local function allocate_name(base, key, is_generated)
    for number = 1, limits.WORK_PER_STEP do
        local name = base
        if number > 1 then
            name = base .. '-' .. format_int(number)
        end
        if not scan_under(1, 'name', name)[1] and not (is_generated and has_mail(name)) then
            return name
        end
    end
    return base .. '-' .. key
end

local function create_agent(request)
    local key = allocate_key('agent', request.agent)
    local name = request.former_name
    if not name or scan_under(1, 'name', name)[1] then
        name = allocate_name(request.name, key, request.is_generated)
    end

    local record = {
        id = request.agent, base = request.name, key = request.key, name = name, role = request.role,
        capabilities = request.capabilities, session = request.session, created_at = wall, metadata = request.metadata,
    }
    put('agent', key, record)

    -- A chosen name continues its inbox. In a new inbox, earlier messages to the agent's role don't count as unread.
    local inbox = 'agent:' .. record.name
    if request.is_generated or not get('inbox', inbox) then
        put('inbox', inbox, {read = state.seq})
    end
    return key, record
end

-- Wakes the leaders that can watch a session's process. The rest of a fleet doesn't hear of it.
local function announce_process(process)
    if process then
        wake('bound/' .. derive.session.scope(process))
    end
end

local function resume_session(key, record, request)
    record_heartbeat(record.session, true)

    local session = edit('session', record.session)
    if session then
        session.working_on = request.working_on or session.working_on
        session.process = request.process or session.process
        announce_process(request.process)
        put('session', record.session, session)
    end

    if request.metadata and request.metadata ~= record.metadata then
        record = edit('agent', key)
        record.metadata = request.metadata
        put('agent', key, record)
    end

    return {agent = key, session = record.session, name = record.name, resumed = true}
end

return run_transaction(function(request)
    if get('session', request.session) then
        refuse_policy('id_taken')
    end

    local key, record, is_live, parent_path
    if request.parent then
        key, record, parent_path = resolve_parent(request.parent)
    end

    if not record or record.name ~= request.name then
        key, record, is_live = find_existing_agent(request)
        if is_live then
            return resume_session(key, record, request)
        end

        if record then
            record = copy('agent', record)
            record.session = request.session
            -- A conversation finds its agent by the configured name, so that has to survive a return as `name-2`.
            if not is_same_conversation(record, request) then
                record.base = request.name
            end
            record.key = request.key
            record.role = request.role
            record.capabilities = request.capabilities
            record.metadata = request.metadata
            put('agent', key, record)
        else
            key, record = create_agent(request)
        end
    end

    local capabilities = {}
    for i, word in ipairs(record.capabilities) do
        capabilities[i] = word
    end
    table.sort(capabilities, sorts_before)

    put('session', request.session, {
        agent = key, name = record.name, kind = request.kind, host = request.host, ttl = request.ttl,
        due = now + math.floor(request.ttl / 2), client = request.kind == 'process' and CLIENT or nil,
        started_at = wall, parent = parent_path, process = request.process, working_on = request.working_on,
        capabilities = #capabilities > 0 and capabilities or nil, role = record.role,
    })

    if request.kind ~= 'process' then
        workers.add_to_workforce('has_had_shell_agent')
    end

    record_heartbeat(request.session, true)
    announce_process(request.process)
    return {agent = key, session = request.session, name = record.name, resumed = false}
end)
