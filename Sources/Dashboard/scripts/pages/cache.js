// How well the cache works, the routes that use it, and purges.

const cachePage = {
    id: "cache",
    title: "Cache",
    icon: "M9 1 3 9h5l-1 6 6-8H8z",
    search: "Search cached routes",
    view: () => [
        cacheFigures(state.live.cache ?? {}),
        routesCard("Cached routes", route => route.features?.includes("cache"), "No route has cache: true."),
        purgeCard(),
    ],
};

function cacheFigures({
    hitsPerSecond = 0,
    missesPerSecond = 0,
    bypassesPerSecond = 0,
    responses = 0,
    bytes = 0,
    capacityBytes,
}) {
    const hitRatio = percentOf(hitsPerSecond, hitsPerSecond + missesPerSecond);
    return figures([
        ["Hit ratio", [formatPercent(hitRatio), bar(0, hitRatio ?? 0, "good")]],
        ["Hits/s", formatNumber(hitsPerSecond)],
        ["Misses/s", formatNumber(missesPerSecond)],
        ["Bypasses/s", formatNumber(bypassesPerSecond)],
        ["Responses", formatNumber(responses)],
        [
            capacityBytes ? `Memory, of ${formatBytes(capacityBytes)}` : "Memory",
            [formatBytes(bytes), bar(0, percentOf(bytes, capacityBytes) ?? 0, "blue")],
        ],
    ]);
}

function purgeCard() {
    const purge = (description, selector) => change(`Purge ${description}`, "POST", "/v1/cache/purge", selector);
    const purgeAll = () =>
        confirm("Empty the cache of all nodes? The backends then get all requests until it fills again.") &&
        purge("everything", { all: true });
    const purges = state.events.filter(event => event.kind === "cache-purged");
    return card(
        "Purges",
        hasRole("operate") && actionButton("Purge everything", null, purgeAll),
        hasRole("operate") &&
            h(
                "div.forms",
                form(
                    "Purge a path",
                    field("Path or URL, with everything below it", "path", { placeholder: "/images", required: true }),
                    "Purge path",
                    ({ path }) => purge(path, { path: path.trim() }),
                ),
                form("Purge a tag", field("Tag", "tag-name", { required: true }), "Purge tag", ({ "tag-name": tag }) =>
                    purge(`tag ${tag}`, { tag: tag.trim() }),
                ),
            ),
        eventTable("Purges", purges.slice(0, 10), { empty: "Nothing has been purged recently." }),
    );
}
