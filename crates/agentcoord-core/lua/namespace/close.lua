#!lua flags=allow-oom
-- namespace/close: stops all transactions so that state can be copied in. Only applies if the namespace doesn't exist,
-- or if this owner left it behind in an earlier epoch. It never lowers the schema number, and if it raises it, it
-- records which generation is still in the earlier format.
-- returns {epoch, instance, generation, owner, schema, closed, run} after the call, with '' for missing fields

local META = unpack(KEYS)
local EPOCH, INSTANCE, OWNER, SCHEMA, ATTEMPT = unpack(ARGV)

local fields = {'epoch', 'instance', 'generation', 'owner', 'schema', 'closed', 'run'}
local meta = redis.call('HMGET', META, unpack(fields))
local is_empty = redis.call('EXISTS', META) == 0
local is_ours = meta[4] == OWNER and meta[2] == INSTANCE and tonumber(meta[1] or '0') < tonumber(EPOCH)
    and tonumber(meta[5]) <= tonumber(SCHEMA)

if is_empty or is_ours then
    if is_ours and meta[5] ~= SCHEMA then
        redis.call('HSET', META, 'earlier', meta[3], 'earlier_schema', meta[5])
    end
    redis.call('HSET', META, 'epoch', EPOCH, 'instance', INSTANCE, 'owner', OWNER, 'schema', SCHEMA, 'closed', '1',
        'attempt', ATTEMPT)
    if is_empty then
        redis.call('HSET', META, 'generation', '0')
    end
    meta = redis.call('HMGET', META, unpack(fields))
end

for i = 1, #fields do
    meta[i] = meta[i] or ''
end
return meta
