-- board/inherit: makes a process the successor of its namesakes that are gone, and gives back the other inboxes.
-- request {reader, inboxes, up_to}
-- returns {inboxes}

-- Returns whether the reader now has this inbox.
local function inherit(address, running, request)
    local successor, recorded = succession.load(address)
    if not contains(running, successor) then
        recorded = nil
    elseif successor ~= request.reader then
        return false
    end

    local key = succession.key(address)
    if not contains(running, request.reader) or not succession.is_vacant(address) then
        if successor then
            delete('key', key)
        end
        return false
    end

    local delivered = contains(request.inboxes, address) and request.up_to or 0
    if not recorded or recorded < delivered then
        put_key_record(key, request.reader, format_int(delivered), limits.KEY_TTL)
    end
    return true
end

return run_transaction(function(request)
    local namesakes = succession.list_namesakes(request.reader)
    local running = succession.filter_running(namesakes)

    local inboxes = {}
    for _, address in ipairs(namesakes) do
        if inherit(address, running, request) then
            inboxes[#inboxes + 1] = address
        end
    end
    return {inboxes = inboxes}
end)
