// The cluster's events, and the revisions of the configuration with their changes.

const historyPage = {
    id: "history",
    title: "History",
    icon: "M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M8 4.5V8l2.5 2",
    isForParts: true,
    search: "Search events and revisions",
    view: () => {
        const revisions = useDocument("revisions", "/v1/config/history?stale" + partParameter(), state.revision);
        // A search must also find the events that are folded into a later one.
        const events = state.location.query ? state.events : foldEvents(state.events);
        return [
            card(
                "Configuration",
                null,
                loaded(revisions, ({ revisions }) => revisionBrowser(revisions)),
            ),
            state.status &&
                card("Events", null, eventTable("Events", events, { text: event => [event.kind, event.text] })),
        ];
    },
};

const maxDiffLines = 1000;

/** Keeps only the newest event about each subject, such as a backend that keeps going up and down. */
function foldEvents(events) {
    const folded = new Map();
    for (const event of events) {
        const key = event.subject ?? event.sequence;
        const newest = folded.get(key) ?? event;
        folded.set(key, { ...newest, count: (newest.count ?? 0) + 1, since: event.at });
    }
    return [...folded.values()];
}

function eventTone({ kind, text }) {
    if (kind.endsWith("-failed") || (kind === "backend-health-changed" && / down:/.test(text))) return "bad";
    if (kind === "leader-elected" || kind === "backend-health-changed") return "good";
    return kind.startsWith("virtual-address") ? "blue" : "";
}

const eventTable = (name, events, options) =>
    table({
        name,
        items: events,
        key: event => event.sequence,
        empty: "Nothing has happened yet.",
        ...options,
        columns: [
            { title: "Time", cell: event => timestamp(event.at) },
            {
                title: "Event",
                class: "long fill",
                cell: ({ text, count, since }) => [
                    text,
                    count > 1 && h("span.faint", ` (${count} events since ${formatTime(since)})`),
                ],
            },
            { title: "Kind", class: "optional", cell: event => tag(event.kind, eventTone(event)) },
        ],
    });

function revisionBrowser(revisions) {
    if (!revisions.length) return h("p.empty", "No configuration has been applied yet.");
    const view = pageState("Revisions");
    const found = search(revisions, state.location.query, one => [
        `revision ${one.revision}`,
        one.author,
        one.message,
        one.files,
    ]);
    const selected = found.find(({ revision }) => revision === view.selected) ?? found[0];
    if (!selected) return h("p.empty", `Nothing matches “${state.location.query}”.`);
    const button = ({ revision, at, author, message, files, inForce }) =>
        h(
            "button",
            {
                type: "button",
                "aria-pressed": String(revision === selected.revision),
                onclick: () => update(view, { selected: revision }),
            },
            h("b", `Revision ${revision}`),
            " ",
            inForce && tag("in force", "good"),
            h("small", formatTime(at), ` by ${author}`),
            files && h("small", files.join(", ")),
            message && h("small", message),
        );
    return h(
        "div.revisions",
        h(
            "ul",
            found.map(entry => h("li", { key: entry.revision }, button(entry))),
        ),
        h(
            "div.diff",
            { key: selected.revision, role: "region", "aria-label": `Revision ${selected.revision}`, tabindex: 0 },
            hasRole("configure")
                ? revisionText(selected.revision, revisions[revisions.indexOf(selected) + 1]?.revision)
                : h("p.empty", "The text of the configuration needs the role configure."),
        ),
    );
}

/** Shows the changes since `previous`, or the whole file for the oldest revision. */
function revisionText(revision, previous) {
    const path = previous
        ? `/v1/config/diff?stale&from=${previous}&to=${revision}`
        : `/v1/config?stale&revision=${revision}`;
    const readLines = async response => (await response.text()).trimEnd().split("\n");
    const tone = line => previous && !/^(---|\+\+\+) /.test(line) && { "+": "good", "-": "bad", "@": "blue" }[line[0]];
    return loaded(useDocument("revision", path + partParameter(), revision, readLines), lines => [
        lines[0] === "" && lines.length === 1
            ? h("p.empty", "Nothing differs from the previous revision.")
            : lines.slice(0, maxDiffLines).map(line => h("pre", { class: tone(line) }, line.slice(0, 2000) || " ")),
        lines.length > maxDiffLines &&
            h("p.empty", `${counted(lines.length - maxDiffLines, "more line")}: see gwnode config.`),
    ]);
}
