// The failed requests of all nodes, or all requests as they happen.

const requestsPage = {
    id: "requests",
    title: "Requests",
    icon: "M1 8h3l2-5 4 10 2-5h3",
    isForParts: true,
    search: "Search these requests",
    view: requestsView,
};

const maxShownRequests = 500;

const requestFilters = [
    ["Status", "status", "5xx, 404"],
    ["Route", "route"],
    ["Upstream", "upstream"],
    ["Consumer", "consumer"],
    ["Client", "client", "10.0.0.0/8"],
    ["Reason", "reason"],
    ["Request or trace ID", "id"],
];

function requestsView() {
    const { parameters } = state.location;
    const name = "Requests";
    const view = pageState(name);
    const filters = Object.fromEntries(requestFilters.map(([, name]) => [name, parameters[name]]));
    const follows = parameters.follow === "true";
    const isPaused = view.isPaused || isReadingRequests(view) || view.page > 0;
    const feed = useRequestFeed(view, queryString({ ...filters, follow: follows, part: state.part }), isPaused);
    const filter = values =>
        setParameters(Object.fromEntries(Object.entries(values).map(([name, value]) => [name, value.trim()])));
    const controls = [
        choice("Requests to show", { Failed: false, "All, live": true }, follows, follow => setParameters({ follow })),
        h(
            "button",
            { type: "button", onclick: () => update(view, { isPaused: !isPaused, opened: null, page: 0 }) },
            isPaused ? "Resume" : "Pause",
        ),
    ];
    return card(
        follows ? "Live requests" : "Failed requests",
        controls,
        form(
            "Filter requests",
            requestFilters.map(([label, name, placeholder]) =>
                field(label, name, { placeholder, value: filters[name] }),
            ),
            "Filter",
            filter,
        ),
        unansweredNodes(feed.unanswered),
        feed.missed > 0 &&
            h("p.empty.warn", `${counted(feed.missed, "request")} came too fast to be shown; add a filter.`),
        loaded(feed, requests =>
            requestTable(name, requests, follows ? "Waiting for requests…" : "No such request has failed.", request => [
                requestLine(request),
                request.status,
                request.route,
                request.upstream,
                request.consumer,
                request.client,
                request.reason,
                request.node,
                request.id,
                request.attempts.map(attempt => attempt.backend),
            ]),
        ),
    );
}

/** Polls while the page is rendered, so a hidden tab does not make the nodes record requests. */
function useRequestFeed(view, query, isPaused) {
    if (view.feed?.query !== query)
        Object.assign(view, { feed: { query, missed: 0, dueAt: 0 }, opened: null, page: 0 });
    const { feed } = view;
    feed.isPaused = isPaused && Boolean(feed.data);
    if (!feed.isPaused && Date.now() >= feed.dueAt) pollRequests(feed);
    return feed;
}

async function pollRequests(feed) {
    feed.dueAt = Infinity;
    const follows = new URLSearchParams(feed.query).has("follow");
    const after = follows && feed.cursor;
    try {
        const {
            requests,
            cursor,
            missed = 0,
            unanswered,
        } = await requestJSON(`/v1/requests?${feed.query}&${queryString({ limit: maxShownRequests, after })}`);
        const data = [...requests.reverse(), ...(after ? feed.data : [])].slice(0, maxShownRequests);
        if (!feed.isPaused)
            Object.assign(feed, { data, cursor, unanswered, missed: feed.missed + missed, error: null });
    } catch (error) {
        feed.error = errorText(error);
    }
    update(feed, { dueAt: Date.now() + (follows ? 500 : 2000) });
}
