-- owners: owner paths, in which an ancestor's path is a prefix of its descendants' paths. Mirrors src/owner.rs.

local owner = {}

-- Returns the path of a session.
function owner.path(id, session)
    return (session.parent or '') .. id .. '/'
end

-- Returns a path's ancestors, root first, followed by the path itself.
function owner.lineage(path)
    local above = {}
    for at in string.gmatch(path, '()/') do
        above[#above + 1] = string.sub(path, 1, at)
    end
    return above
end

-- Strips the guards from a path, leaving its session, claim or lane.
function owner.lane(path)
    local at = string.find(path, '/#', 1, true)
    return at and string.sub(path, 1, at) or path
end

-- Returns whether one owner is the same as another, or is its ancestor.
function owner.is_above(above, path)
    return string.sub(path, 1, #above) == above
end

-- Returns the index range for an owner and its guards and lanes, excluding the claims and sessions below it.
function owner.within(index, path)
    return index .. '\0' .. path, index .. '\0' .. path .. '0'
end

-- Returns the index range for an owner and its guards, without its lanes.
function owner.guards(index, path)
    return index .. '\0' .. path, index .. '\0' .. path .. '.'
end

-- Returns the index range for an owner and all of its descendants.
function owner.below(index, path)
    return index .. '\0' .. path, index .. '\0' .. string.sub(path, 1, -2) .. '0'
end
