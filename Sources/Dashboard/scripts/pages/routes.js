// The routes in force, one route with its rules, and which route a request gets.

const routesPage = {
    id: "routes",
    title: "Routes",
    icon: "M1 8h5l3-5h6M6 8l3 5h6M13 1l2 2-2 2M13 11l2 2-2 2",
    isForParts: true,
    search: "Search hosts, paths, upstreams, rules",
    tools: problemsChoice,
    problemCount: () =>
        new Set(state.live.latest.failing?.filter(({ kind }) => kind === "route").map(({ name }) => name)).size,
    view: () => [
        hasRole("configure") && explainCard(),
        card(
            "Routes in force",
            routeCount(),
            loaded(useRoutes(), ({ routes }) =>
                showsOnlyProblems()
                    ? routeTable("Routes", routes.filter(routeHasProblems), "No route is failing.")
                    : routeTable("Routes", routes),
            ),
        ),
    ],
    itemView: name =>
        loaded(useRoutes(), ({ routes }) => {
            const route = routes.find(route => route.name === name);
            return route ? routeView(route) : notFound("route", "routes");
        }),
};

const useRoutes = () => useDocument("routes", "/v1/routes?stale" + partParameter(), state.revision);

function routeCount() {
    const { data } = useRoutes();
    return data && `${counted(data.routes.length, "route")}, revision ${data.revision}`;
}

const routeTraffic = route => state.live?.routes.get(route.name);

const routeHasProblems = route =>
    routeTraffic(route)?.errorsPerSecond > 0 ||
    failureOf("route", route.name) ||
    route.upstreams.some(name => state.downUpstreams.has(name));

const routeRules = route => [
    ...route.auth.map(method => `auth: ${method}`),
    ...route.rateLimits.map(name => `limit: ${name}`),
    ...(route.features ?? []),
];

function failureTag(kind, name) {
    const reason = failureOf(kind, name);
    return reason && [" ", tag(`failing: ${reason}`, "bad")];
}

const routeNameColumn = {
    ...textColumn(
        "Route",
        route => route.name,
        route => [itemLink("routes", route.name), failureTag("route", route.name)],
    ),
    class: "long",
};

function routeMatch({ hosts, paths, exact, conditions }) {
    const others = hosts.length * paths.length - 1;
    return [
        h("code", (hosts[0] === "*" ? "" : hosts[0]) + paths[0]),
        h("span.faint", exact && " exact", conditions && ` ${conditions}`, others > 0 && ` and ${others} more`),
    ];
}

function routeDestination({ action, upstreams, weights }) {
    if (!upstreams.length) return action;
    return commaSeparated(
        upstreams.map((name, index) => [
            itemLink("upstreams", name),
            state.downUpstreams.has(name) && [" ", tag("down", "bad")],
            weights && ` ${formatPercent(percentOf(weights[index], sum(weights, Number)))}`,
        ]),
    );
}

const routeTable = (name, routes, empty = "There are no routes.") =>
    table({
        name,
        items: routes,
        key: route => route.name,
        empty,
        text: route => [
            route.name,
            route.hosts.flatMap(host => route.paths.map(path => host + path)),
            route.conditions,
            route.action,
            route.upstreams,
            route.policies,
            route.listeners,
            route.consumers,
            routeRules(route),
        ],
        columns: [
            routeNameColumn,
            { ...textColumn("Match", route => route.hosts[0] + route.paths[0], routeMatch), class: "long" },
            { title: "Rules", cell: route => routeRules(route).length > 0 && tags(routeRules(route)) },
            textColumn("Destination", route => route.upstreams[0] ?? route.action, routeDestination),
            ...(state.live ? trafficColumns(routeTraffic) : []),
        ],
    });

/** A card with the routes for which `isIncluded` holds. They are selected only once for each revision. */
function routesCard(title, isIncluded, empty) {
    return card(
        title,
        null,
        loaded(useRoutes(), ({ routes }) => {
            const view = pageState(title);
            if (view.allRoutes !== routes)
                Object.assign(view, { allRoutes: routes, routes: routes.filter(isIncluded) });
            return routeTable(title, view.routes, empty);
        }),
    );
}

function routeView(route) {
    const traffic = routeTraffic(route);
    const reason = failureOf("route", route.name);
    const list = texts => commaSeparated(texts.map(text => h("code", text)));
    const step = (title, pairs) => h("li.card", h("h2", title), facts("stacked", pairs));
    const upstreams = state.status?.upstreams.filter(upstream => route.upstreams.includes(upstream.name)) ?? [];
    return [
        state.live &&
            figures([
                ...trafficFigures(traffic),
                ["Mean latency", formatMilliseconds(traffic?.meanMilliseconds)],
                ["Failing", reason && h("span.bad", reason)],
            ]),
        h(
            "ol.flow",
            { "aria-label": "The path of a request" },
            step("Match", [
                ["Listeners", route.listeners?.join(", ") ?? "all"],
                ["Hosts", list(route.hosts)],
                [route.exact ? "Exact paths" : "Path prefixes", list(route.paths)],
                ["Conditions", route.conditions],
            ]),
            step("Access", [
                ["Authentication", route.auth.join(" or ") || "none"],
                ["Only for", route.consumers?.join(", ")],
                ["Rate limits", commaSeparated(route.rateLimits.map(name => itemLink("rate-limits", name)))],
            ]),
            step("Processing", [
                ["Features", route.features ? tags(route.features) : "none"],
                ["Policies", route.policies.join(", ")],
                ["Part", route.part],
            ]),
            step("Destination", [[route.upstreams.length ? "Upstreams" : "Action", routeDestination(route)]]),
        ),
        upstreams.length > 0 && card("Backends", null, backendTable(upstreams)),
        recentFailures({ route: route.name }),
    ];
}

const trafficFigures = rates => [
    ["Requests/s", formatNumber(rates?.requestsPerSecond)],
    [
        "4xx/s",
        h("span", { class: rates?.clientErrorsPerSecond > 0 && "warn" }, formatNumber(rates?.clientErrorsPerSecond)),
    ],
    ["5xx/s", h("span", { class: rates?.errorsPerSecond > 0 && "bad" }, formatNumber(rates?.errorsPerSecond))],
];

function explainCard() {
    const view = pageState("Explain");
    async function explain({ method, address, headers }) {
        const query = queryString({
            method: method.trim().toUpperCase(),
            url: address.trim(),
            headers,
            part: state.part,
        });
        const result = await requestJSON(`/v1/explain?stale&${query}`).then(
            data => ({ data }),
            error => ({ error: errorText(error) }),
        );
        update(view, { result });
    }
    return card(
        "Explain a request",
        "which route it gets, and why",
        form(
            "Explain a request",
            [
                field("Method", "method", { value: "GET", maxlength: 32 }),
                field("URL", "address", { placeholder: "https://example.org/path", required: true }),
                field("Header", "headers", { placeholder: "Name: value" }),
            ],
            "Explain",
            explain,
        ),
        h(
            "div",
            { "aria-live": "polite" },
            view.result &&
                loaded(view.result, ({ steps, status }) =>
                    facts("facts", [
                        ...steps.map(({ step, decision }) => [step, decision]),
                        ["response", status && `${status} from the gateway`],
                    ]),
                ),
        ),
    );
}
