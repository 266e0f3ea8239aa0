#!lua
-- namespace/stream: appends pages to tasks' streams, except those whose claims are over. It isn't a transaction, so it
-- leaves no event.
-- returns {epoch, instance, closed}, and only writes if those are what the caller expects

local META = unpack(KEYS, 1, 1)
local EPOCH, INSTANCE, TOKEN_FIELD, LIFETIME, WAKE_PREFIX = unpack(ARGV, 1, 5)

local fence = redis.call('HMGET', META, 'epoch', 'instance', 'closed')
if fence[1] ~= EPOCH or fence[2] ~= INSTANCE or fence[3] == '1' then
    return fence
end

-- Each page has two keys and four arguments.
for page = 1, (#KEYS - 1) / 2 do
    local task, stream = unpack(KEYS, 2 * page, 2 * page + 1)
    local token, number, bytes, topic = unpack(ARGV, 4 * page + 2, 4 * page + 5)

    local record = redis.call('GET', task)
    if record and cmsgpack.unpack(record)[tonumber(TOKEN_FIELD)] == tonumber(token) then
        -- Redis refuses a page that it already has, because IDs have to grow.
        local added = redis.pcall('XADD', stream, token .. '-' .. number, 'p', bytes)
        if type(added) == 'table' and added.err and not string.find(added.err, 'equal or smaller', 1, true) then
            return added
        end
        redis.call('PEXPIRE', stream, LIFETIME)
        -- This user may not be allowed to publish. Readers poll as well.
        redis.pcall('PUBLISH', WAKE_PREFIX .. topic, topic)
    end
end
return fence
