-- workers: the tags of workers, and the vacancies that lost ones leave. Mirrors src/machine/workers.rs.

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

function workers.take_tags(key)
    local worker = key_table.get(key_kinds.Worker, key)
    key_table.delete_if_stored(key_kinds.Worker.prefix .. key)
    return worker and worker.tags or {}
end

-- Adds to the tags that a session claims tasks by.
function workers.enlist(key, session, tags)
    if #tags == 0 then
        return
    end

    local worker = key_table.get(key_kinds.Worker, key) or {tags = {}}
    for _, tag in ipairs(tags) do
        if #worker.tags < limits.CLAIM_TAGS and not contains(worker.tags, tag) then
            worker.tags[#worker.tags + 1] = tag
        end
    end
    key_table.put(key_kinds.Worker, key, worker, limits.NEVER)
    workers.close_vacancies(session, tags)
end

-- Forgets a worker that's closing its session.
function workers.retire(key, session)
    workers.close_vacancies(session, workers.take_tags(key))
end

-- Leaves a vacancy for each tag of a session that has ended without retiring.
function workers.open_vacancies(key, session)
    for _, tag in ipairs(workers.take_tags(key)) do
        local silence = math.max(0, now - last_heartbeat(key))
        key_table.put(key_kinds.Vacancy, workers.folder(session) .. '/' .. tag, {
            tag = tag, capabilities = session.capabilities, worker = session.name, host = session.host,
            reason = session.reason, since = math.max(0, wall - silence),
        }, limits.NEVER)
    end
end
