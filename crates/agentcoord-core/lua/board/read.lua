-- board/read: advances the actor's read mark, which never moves backward.
-- request {up_to}
-- returns {up_to}

return run_transaction(function(request)
    local reader = require_principal()
    if not board.has_inbox(reader) then
        refuse_policy('no_session')
    end

    local inbox = get('inbox', reader)
    local last_read = inbox and inbox.read or 0
    -- A message that hasn't been posted yet can't have been delivered.
    local up_to = math.min(request.up_to, state.seq)
    local read = math.max(up_to, last_read)
    if read > last_read then
        put('inbox', reader, {read = read})
    end

    succession.mark_inherited(reader, up_to)
    return {up_to = read}
end)
