-- Asks at random for one of so many pages, each in so many versions.
local pages, versions

function init(arguments)
    pages, versions = tonumber(arguments[1]), tonumber(arguments[2])
end

function request()
    return wrk.format("GET", "/random/" .. math.random(pages) - 1 .. "?" .. math.random(versions))
end
