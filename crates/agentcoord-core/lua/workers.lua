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

-- Replaces a live session's report of its runs, if the heartbeat has one.
function workers.record_runs(key, runs)
    if runs and #runs > 0 then
        put('pulse', key .. '/runs', {beat = now, progress = now, runs = runs})
    end
end

function workers.get_runs(tag)
    return key_table.get(key_kinds.Runs, 'tag/' .. tag)
        or {tag = tag, runs = {}, crashes = {}, run_crashes = {}, crash_heartbeat = 0}
end

function workers.put_runs(stored)
    for _, list in ipairs({stored.runs, stored.crashes, stored.run_crashes}) do
        while #list > limits.RECENT_RUNS do
            table.remove(list, 1)
        end
    end
    local expires = (math.floor(now / limits.RUNS_PERIOD) + 2) * limits.RUNS_PERIOD
    key_table.put(key_kinds.Runs, 'tag/' .. stored.tag, stored, expires)
end

-- Mirrors TagRuns::merge.
function workers.merge_runs(stored, report)
    for _, run in ipairs(report.runs) do
        table.insert(stored.runs, run)
    end
    for _, member in ipairs({'completed_at', 'advanced_at'}) do
        stored[member] = report[member] and math.max(report[member], stored[member] or 0) or stored[member]
    end

    local failing_since
    for _, since in pairs({stored.failing_since, report.failing_since}) do
        if since >= (stored.advanced_at or 0) then
            failing_since = math.min(since, failing_since or since)
        end
    end
    stored.failing_since = failing_since
end

-- Adds an ended session's last report to the records of its tags.
function workers.keep_runs(key)
    local pulse = get('pulse', key .. '/runs')
    if not pulse then
        return
    end

    for _, report in ipairs(pulse.runs) do
        local stored = workers.get_runs(report.tag)
        workers.merge_runs(stored, report)
        workers.put_runs(stored)
    end
    delete('pulse', key .. '/runs')
end

-- Counts a crash, if this worker has started since the last one. Otherwise, they were probably lost together.
function workers.count_crash(session, vacancy, was_running)
    if session.evicted then
        return
    end

    local stored = workers.get_runs(vacancy.tag)
    local last = stored.crashes[#stored.crashes]
    local is_too_soon = last and wall < last + limits.CRASH_GAP
    if not is_too_soon and session.started_at >= stored.crash_heartbeat then
        last = wall
        table.insert(stored.crashes, wall)
        stored.crashed_worker = vacancy.worker
        stored.crash_reason = vacancy.reason
        stored.crash_heartbeat = vacancy.since
    end

    if was_running and stored.run_crashes[#stored.run_crashes] ~= last then
        table.insert(stored.run_crashes, last)
    end
    workers.put_runs(stored)
end

-- Returns the set of tags, out of a worker's `tags`, whose tasks it was running.
function workers.list_running_tags(key, tags)
    local running = {}
    for _, entry in ipairs(#tags > 0 and scan_under(limits.WORK_PER_STEP, 'own', key, 'task') or {}) do
        local record = get('task', entry[4])
        if record and task.may_be_to_blame(record) then
            local index = 1
            while tags[index] and not contains(record.tags or {}, tags[index]) do
                index = index + 1
            end
            running[tags[index] or ''] = true
        end
    end
    return running
end

-- Leaves a vacancy for each tag of a session that has ended without retiring.
function workers.open_vacancies(key, session)
    local tags = workers.take_record(key).tags
    local running = workers.list_running_tags(key, tags)
    for _, tag in ipairs(tags) do
        local silence = math.max(0, now - last_heartbeat(key))
        local vacancy = {
            tag = tag, capabilities = session.capabilities, worker = session.name, host = session.host,
            reason = session.reason, since = math.max(0, wall - silence),
        }
        key_table.put(key_kinds.Vacancy, workers.folder(session) .. '/' .. tag, vacancy, limits.NEVER)
        workers.count_crash(session, vacancy, running[tag])
    end
end
