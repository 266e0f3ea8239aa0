-- workers: the tags of workers, and what they leave behind. Mirrors src/machine/workers.rs.

local workers = {}

function workers.folder(session)
    return 'open/' .. table.concat(session.capabilities or {}, ',')
end

function workers.close_vacancies(session, tags)
    local folder = workers.folder(session)
    for _, tag in ipairs(tags) do
        if tag == '' then
            for _, key in ipairs(key_table.list(key_kinds.Vacancy, folder, limits.WORK_PER_STEP)) do
                delete('key', key)
            end
        else
            key_table.delete_if_stored(key_kinds.Vacancy.prefix .. folder .. '/' .. tag)
        end
    end
end

function workers.take_record(key)
    local worker = key_table.get(key_kinds.Worker, key)
    key_table.delete_if_stored(key_kinds.Worker.prefix .. key)
    return worker or {tags = {}}
end

function workers.add_to_workforce(member)
    local workforce = key_table.get(key_kinds.Workforce, '') or {}
    if not workforce[member] then
        workforce[member] = true
        key_table.put(key_kinds.Workforce, '', workforce, limits.NEVER)
    end
end

-- Records a new session. A process's record tells it apart from the processes of earlier releases.
function workers.register(key, kind)
    if kind == 'process' then
        key_table.put(key_kinds.Worker, key, {keeps_group_history = true}, limits.NEVER)
    else
        workers.add_to_workforce('has_had_shell_agent')
    end
end

-- Adds to the tags that a session claims tasks by.
function workers.enlist(key, session, request)
    local tags = request.tags or {}
    if #tags == 0 then
        return
    end

    local worker = key_table.get(key_kinds.Worker, key) or {tags = {}}
    for _, tag in ipairs(tags) do
        if #worker.tags < limits.CLAIM_TAGS and not contains(worker.tags, tag) then
            worker.tags[#worker.tags + 1] = tag
        end
    end
    if request.is_service then
        worker.is_service = true
        workers.add_to_workforce('has_had_service')
    end
    key_table.put(key_kinds.Worker, key, worker, limits.NEVER)
    workers.close_vacancies(session, tags)
end

-- Records a worker that's closing its session as the last one for each of its tags.
function workers.retire(key, session)
    local worker = workers.take_record(key)
    for _, tag in ipairs(worker.tags) do
        key_table.put(key_kinds.LastWorker, tag, {
            name = session.name, host = session.host, exited_at = wall, is_service = worker.is_service,
        }, now + limits.LAST_WORKER_TTL)
    end
    workers.close_vacancies(session, worker.tags)
end

-- Counts the ready tasks, unless that was done recently or their number hasn't changed.
function workers.sample_backlog()
    local last = key_table.get(key_kinds.Backlog, '') or {ready = 0}
    local ready = math.max(0, state.counts.pending)
    if ready ~= last.ready and not (last.at and wall < last.at + limits.BACKLOG_SAMPLING) then
        local samples = {ready = ready, at = wall, earlier_ready = last.ready, earlier_at = last.at}
        key_table.put(key_kinds.Backlog, '', samples, limits.NEVER)
    end
end

-- Leaves a vacancy for each tag of a session that has ended without retiring.
function workers.open_vacancies(key, session)
    for _, tag in ipairs(workers.take_record(key).tags) do
        local silence = math.max(0, now - last_heartbeat(key))
        key_table.put(key_kinds.Vacancy, workers.folder(session) .. '/' .. tag, {
            tag = tag, capabilities = session.capabilities, worker = session.name, host = session.host,
            reason = session.reason, since = math.max(0, wall - silence),
        }, limits.NEVER)
    end
end
