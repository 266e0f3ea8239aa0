#!lua flags=allow-oom
-- namespace/mark: assigns a run ID to a server that hides its own. It's a compare-and-set, so all clients agree on one
-- ID.
-- returns the current run ID

local RUN = unpack(KEYS)
local SEEN, MARK = unpack(ARGV)

if (redis.call('GET', RUN) or '') == SEEN then
    redis.call('SET', RUN, MARK)
end
return redis.call('GET', RUN)
