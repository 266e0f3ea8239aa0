#!lua flags=allow-oom
-- namespace/raise: raises the epoch, and optionally changes the generation and owner, if the namespace is still the one
-- that the caller saw. The caller has checked the server's run ID over the same connection.
-- returns {epoch, instance, generation, owner, schema, closed, run} after the call, with '' for missing fields

local META = unpack(KEYS)
local INSTANCE, FROM, TO, GENERATION, OWNER, RUN = unpack(ARGV)

local fields = {'epoch', 'instance', 'generation', 'owner', 'schema', 'closed', 'run'}
local meta = redis.call('HMGET', META, unpack(fields))
if meta[2] == INSTANCE and meta[1] == FROM and tonumber(TO) > tonumber(FROM) then
    redis.call('HSET', META, 'epoch', TO, 'generation', GENERATION, 'owner', OWNER, 'run', RUN)
    meta[1], meta[3], meta[4], meta[7] = TO, GENERATION, OWNER, RUN
end

for i = 1, #fields do
    meta[i] = meta[i] or ''
end
return meta
