-- owners: owner paths, in which an ancestor's path is a prefix of its descendants' paths. Mirrors src/owner.rs.

local owner = {}

-- Returns the path of a session.
function owner.path(id, session)
    return (session.parent or '') .. id .. '/'
end

-- Returns a path's ancestors, root first, followed by the path itself.
function owner.ancestors_and_self(path)
    local paths = {}
    for slash in string.gmatch(path, '()/') do
        paths[#paths + 1] = string.sub(path, 1, slash)
    end
    return paths
end

-- Strips the guards from a path, leaving its session, claim or lane.
function owner.strip_guards(path)
    local slash = string.find(path, '/#', 1, true)
    return slash and string.sub(path, 1, slash) or path
end

-- Returns whether one owner is the same as another, or is its ancestor.
function owner.is_at_or_above(ancestor, path)
    return string.sub(path, 1, #ancestor) == ancestor
end

-- Returns the index range for an owner and its guards and lanes, excluding the claims and sessions below it.
function owner.and_lanes(index, path)
    return index .. '\0' .. path, index .. '\0' .. path .. '0'
end

-- Returns the index range for an owner and its guards, without its lanes.
function owner.and_guards(index, path)
    return index .. '\0' .. path, index .. '\0' .. path .. '.'
end

-- Returns the index range for an owner and all of its descendants.
function owner.and_descendants(index, path)
    return index .. '\0' .. path, index .. '\0' .. string.sub(path, 1, -2) .. '0'
end
