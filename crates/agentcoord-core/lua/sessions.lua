-- sessions: which sessions are live, and which one is acting. Mirrors src/machine/transaction/sessions.rs.

-- Records a heartbeat.
local function record_heartbeat(session, progress)
    local last = get('pulse', session)
    local progress_at = not progress and last and last.progress or now
    put('pulse', session, {
        beat = now, progress = progress_at,
        handlers = last and last.handlers or nil, worker = last and last.worker or nil,
    })
end

local function last_heartbeat(id)
    local last = get('pulse', id)
    return last and last.beat or 0
end

-- Returns when a session will expire without another heartbeat, or nil for a process that no check has found silent.
--
-- Heartbeats can also go missing because the backend was down, so a process gets half its TTL after that check to send
-- one. This is measured on the server's clock, because requests that were waiting for the server make lease time jump.
local function expires(session, beat)
    local grace = 0 -- A shell agent sends no heartbeats that could have been lost.
    if session.kind == 'process' then
        local doubt = session.doubt
        if not doubt or doubt.at <= beat then
            return nil
        end
        if wall >= doubt.wall then
            grace = math.max(0, math.floor(session.ttl / 2) - (wall - doubt.wall))
        end
    end
    return math.max(beat + session.ttl, now + grace)
end

-- Checks a session's last heartbeat and schedules the next check. Returns whether the session is still live.
local function check_heartbeat(session, beat)
    local next_check = beat + math.floor(session.ttl / 2)
    if not expires(session, beat) and next_check <= now then
        session.doubt = {at = now, wall = wall}
    end
    session.due = expires(session, beat) or next_check
    return session.due > now
end

-- Returns a read-only session, if it has neither ended nor outlived its TTL.
local function live_session(id)
    local session = get('session', id)
    if session and not session.ended_at then
        local expires_at = expires(session, last_heartbeat(id))
        return (not expires_at or expires_at > now) and session or nil
    end
end

-- Like live_session, but refuses if the session isn't live.
local function require_session(id)
    return live_session(id) or refuse({stale = {noun = 'session', id = id}})
end

-- Returns the acting session, which must be live. Unlike require_actor(), this doesn't count as a heartbeat.
local function require_actor_without_heartbeat()
    if ACTOR ~= 'session' then
        refuse_policy('no_session')
    end
    return {id = ACTOR_NAME, session = require_session(ACTOR_NAME)}
end

-- Records a heartbeat for the acting session and its ancestors, since their agent is evidently working.
local function record_actor_heartbeat(actor, progress)
    record_heartbeat(actor.id, progress)
    if not actor.session.parent then
        return
    end
    for part in string.gmatch(actor.session.parent, '[^/]+') do
        local ancestor = #part == 32 and string.find(part, '^%x+$') and get('pulse', part)
        -- An ended session's heartbeat record has been deleted, and must not be recreated.
        if ancestor then
            put('pulse', part, {
                beat = now, progress = ancestor.progress, handlers = ancestor.handlers, worker = ancestor.worker,
            })
        end
    end
end

-- Returns the acting session (read-only), which must be live. The call counts as both a heartbeat and progress.
local function require_actor()
    local actor = require_actor_without_heartbeat()
    record_actor_heartbeat(actor, true)
    return actor
end

-- Returns the actor's name as it appears in records.
local function require_principal()
    if ACTOR == 'session' then
        return 'agent:' .. require_actor().session.name
    elseif ACTOR == 'human' then
        return 'human:' .. ACTOR_NAME
    end
    return 'system'
end
