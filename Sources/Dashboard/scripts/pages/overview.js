// The first page: problems, traffic, nodes, and what is failing.

const overviewPage = {
    id: "overview",
    title: "Overview",
    icon: "M2 2h5v5H2zM9 2h5v5H9zM2 9h5v5H2zM9 9h5v5H9z",
    tools: chartRangeChoice,
    view: () => [
        problemList(),
        trafficCharts(),
        h(
            "ul.nodes",
            { "aria-label": "Nodes" },
            state.status.nodes.map(node => nodeCard(node)),
        ),
        columns(busiestRoutes(), refusalsByReason()),
        recentFailures(),
        card(
            "Recent events",
            pageLink("history", "History"),
            eventTable("Recent events", foldEvents(state.events).slice(0, 5)),
        ),
    ],
};

const severityTones = { outage: "bad", degraded: "warn", warning: "warn" };

function problemList() {
    const problems = state.status.problems;
    const view = pageState("Problems");
    if (!problems.length) return null;
    const shown = view.showsAll ? problems : problems.slice(0, 4);
    return h(
        "section.card",
        { "aria-label": "Problems" },
        h(
            "ul.problems",
            shown.map(problem =>
                h(
                    "li",
                    { key: problem.subject, class: severityTones[problem.severity] },
                    h("p", tag(problem.severity, severityTones[problem.severity]), " ", h("strong", problem.what)),
                    h("p.faint", "since ", timestamp(problem.since)),
                    h("p", problem.effect),
                    problem.command && h("p", h("code", problem.command)),
                ),
            ),
        ),
        problems.length > 4 &&
            h(
                "div.pager",
                h(
                    "button",
                    { type: "button", onclick: () => update(view, { showsAll: !view.showsAll }) },
                    view.showsAll ? "Show fewer" : `Show all ${problems.length}`,
                ),
            ),
    );
}

function busiestRoutes() {
    const name = "Busiest routes";
    return card(
        name,
        pageLink("routes", "All routes"),
        table({
            name,
            items: busiestFirst(state.live.routes, route => route.requestsPerSecond).slice(0, 6),
            key: route => route.name,
            empty: "There is no traffic.",
            columns: [
                routeNameColumn,
                ...trafficColumns(route => route),
                numberColumn("Mean", route => route.meanMilliseconds, formatMilliseconds),
            ],
        }),
    );
}

function refusalsByReason() {
    const name = "Refusals and failures";
    const statuses = busiestFirst(state.live.statuses, entry => entry.perSecond).filter(entry => entry.status >= 400);
    const statusLink = ({ status, perSecond }) =>
        h(
            "a.tag",
            { key: status, class: statusTone(status), href: linkTo("requests", null, { status }) },
            `${status} · ${formatNumber(perSecond)}/s`,
        );
    const reasonLink = ({ reason, kind, text }) => [
        condition(pageLink("requests", reason, { reason }), kind === "failed" ? "bad" : "warn"),
        h("small", text),
    ];
    return card(
        name,
        h("span.tags", statuses.slice(0, 4).map(statusLink)),
        table({
            name,
            items: busiestFirst(state.live.reasons, entry => entry.perSecond),
            key: entry => entry.reason,
            empty: "The gateway has refused nothing in the last ten seconds.",
            columns: [
                { title: "Reason", class: "long", cell: reasonLink },
                { title: "Mostly on", cell: entry => itemLink("routes", entry.route) },
                numberColumn("Requests/s", entry => entry.perSecond),
            ],
        }),
    );
}
