#!lua flags=allow-oom
-- namespace/raise: raises the epoch, and optionally changes the generation and owner, if the namespace is still the one
-- that the caller saw. The caller has checked the server's run ID over the same connection.
-- returns {epoch, instance, generation, owner, schema, closed, run} after the call, with '' for missing fields

local META = unpack(KEYS)
local INSTANCE, FROM, TO, GENERATION, OWNER, RUN = unpack(ARGV)

local names = {'epoch', 'instance', 'generation', 'owner', 'schema', 'closed', 'run'}
local found = redis.call('HMGET', META, unpack(names))
if found[2] == INSTANCE and found[1] == FROM and tonumber(TO) > tonumber(FROM) then
    redis.call('HSET', META, 'epoch', TO, 'generation', GENERATION, 'owner', OWNER, 'run', RUN)
    found[1], found[3], found[4], found[7] = TO, GENERATION, OWNER, RUN
end
for at = 1, #names do
    found[at] = found[at] or ''
end
return found
