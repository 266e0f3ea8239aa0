-- board/read: advances the actor's read mark, which never moves backward.
-- op {up_to}
-- returns {up_to}

return step(function(op)
    local reader = principal()
    if not board.takes_part(reader) then
        forbid('no_session')
    end
    local inbox = get('inbox', reader)
    local last = inbox and inbox.read or 0
    -- A message that hasn't been posted yet can't have been delivered.
    local read = math.max(math.min(op.up_to, state.seq), last)
    if read > last then
        put('inbox', reader, {read = read})
    end
    return {up_to = read}
end)
