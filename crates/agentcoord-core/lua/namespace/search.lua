#!lua flags=no-writes
-- namespace/search: reads a page of the event log, and returns its first event, its last, and those that contain a word.
local EVENTS = unpack(KEYS)
-- The other arguments are the words.
local FROM, LIMIT = unpack(ARGV, 1, 2)

local entries = redis.call('XRANGE', EVENTS, FROM, '+', 'COUNT', LIMIT)
local found = {}
for i, entry in ipairs(entries) do
    local field, event = unpack(entry[2])
    local is_wanted = i == 1 or i == #entries
    for word = 3, #ARGV do
        is_wanted = is_wanted or string.find(event, ARGV[word], 1, true)
    end
    if is_wanted then
        found[#found + 1] = {entry[1], {field, event}}
    end
end
return found
