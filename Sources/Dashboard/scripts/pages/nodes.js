// The cluster's nodes and virtual addresses. An operator can drain a node and move the leader.

const nodesPage = {
    id: "nodes",
    title: "Nodes",
    search: "Search nodes and addresses",
    icon: "M6 1.5h4v4H6zM1.5 10.5h4v4h-4zM10.5 10.5h4v4h-4zM7 5.5l-3 5M9 5.5l3 5M5.5 12.5h5",
    problemCount: () =>
        state.status.nodes.filter(node => !node.alive || node.cannotServe || node.problems.length > 0).length,
    view: () => {
        const { nodes, term, quorum, olderMembers, anycast, failover, longLease } = state.status;
        const found = search(nodes, state.location.query, node => [
            node.name,
            node.role,
            node.raft,
            node.admin,
            node.version,
            heldAddresses(node),
        ]);
        return [
            figures([
                ["Nodes up", `${nodes.filter(node => node.alive).length} of ${nodes.length}`],
                ["Quorum", quorum ? "yes" : h("span.bad", "no")],
                ["Term", term],
            ]),
            failover &&
                h("section.card", failoverLine(failover), takeoverLine(failover), longLease && longLeaseLine(longLease)),
            olderMembers &&
                h(
                    "section.card",
                    olderMembers.map(member => h("p.empty.warn", `Newer features wait for ${member}`)),
                ),
            h(
                "ul.nodes",
                { "aria-label": "Nodes" },
                found.map(node => nodeCard(node, nodeDetails(node))),
            ),
            card(anycast ? "Anycast addresses" : "Virtual addresses", null, addressTable()),
            card("Readiness", null, readinessTable()),
        ];
    },
};

const failoverLine = ({ toleratedFailures, summary, command }) =>
    toleratedFailures > 0
        ? h("p.empty", `Failover works: ${summary}.`)
        : h("p.empty.warn", `No failover: ${summary}. `, h("code", command));

const takeoverLine = ({ takeoverMilliseconds }) =>
    takeoverMilliseconds &&
    h("p.empty", `Another node would claim a dead machine's addresses in about ${takeoverMilliseconds} ms.`);

const longLeaseLine = ({ reason, milliseconds = 2000 }) =>
    h("p.empty", `The lease is lengthened to ${milliseconds} ms (${reason.replaceAll("-", " ")}).`);

const holdersOf = ({ holder, holders }) => holders ?? (holder === null ? [] : [holder]);

const heldAddresses = node =>
    state.status.virtualAddresses.filter(entry => holdersOf(entry).includes(node.id)).map(({ address }) => address);

function nodeCard(node, details) {
    const sample = state.live.latest.nodes.find(({ id, known }) => id === node.id && known);
    const membership = node.transition ?? (node.drained ? "drained" : node.witness ? "witness" : node.member);
    const held = heldAddresses(node);
    const errors = sample?.rates.errorsPerSecond;
    return h(
        "li.card.node",
        { key: node.id, class: node.role },
        h(
            "div.card-head",
            h("h2", node.name),
            tag(node.role, { leader: "good", candidate: "warn", unreachable: "bad" }[node.role]),
            membership !== "voter" && tag(membership, "blue"),
            h(
                "div.aside",
                held.length > 0 &&
                    h(
                        "span",
                        "holds ",
                        h("b.blue", held.length > 2 ? `${held.length} addresses` : held.join(", ")),
                        node.holdsAloneSince && h("b.warn", " alone"),
                    ),
            ),
        ),
        facts("stats", [
            ["Requests/s", formatNumber(sample?.rates.requestsPerSecond)],
            ["5xx/s", h("span", { class: errors > 0 && "bad" }, formatNumber(errors))],
            ["p99", formatMilliseconds(sample?.rates.p99Milliseconds)],
            ["Clients", formatNumber(sample?.clientConnections)],
        ]),
        details,
    );
}

function nodeDetails(node) {
    const sample = state.live.latest.nodes.find(({ id, known }) => id === node.id && known);
    const moved = node.movedConnections;
    return [
        facts("facts", [
            ["Version", node.version && `${node.version}, ${node.engine ?? "starting"}`],
            ["Admin API", [h("code", node.admin), node.id === state.node.id && " (this page)"]],
            ["Raft", h("code", node.raft)],
            ["Log", node.term !== null && `term ${node.term}, ${node.trailing ?? dash} behind`],
            [
                "Traffic",
                sample &&
                    `${formatBytes(sample.receivedBytesPerSecond)}/s in, ${formatBytes(sample.sentBytesPerSecond)}/s out`,
            ],
            ...(node.load ? loadFacts(node.load) : []),
            ["Fence", node.fence],
            ["Connections", moved && `${moved.here} moved here, ${moved.away} away, ${moved.lost} lost`],
            ["Still serves", ownedConnections(node)],
            ["Forwarding", node.forwarding?.obstacle && `off, because ${node.forwarding.obstacle}`],
            ["Switch off", node.drain && switchOffVerdict(node.drain)],
            ["Problems", node.problems.map(problem => h("p.bad", problem))],
        ]),
        hasRole("operate") && h("div.pager", nodeActions(node)),
    ];
}

const loadFacts = ({ memoryBytes, memoryBudgetBytes, connections, maxConnections, busyPercent, stage }) => [
    [
        "Memory",
        [
            `${formatBytes(memoryBytes)} of ${formatBytes(memoryBudgetBytes)}`,
            stage !== "normal" && h("b.warn", ` (${stage.replaceAll("-", " ")})`),
        ],
    ],
    ["Load", `${busyPercent} % busy, ${formatNumber(connections)} of ${formatNumber(maxConnections)} connections`],
];

function ownedConnections({ forwarding }) {
    if (!forwarding?.ownedConnections) return null;
    const seconds = forwarding.endsInSeconds;
    const connections = counted(forwarding.ownedConnections, "connection");
    if (isAbsent(seconds)) return connections;
    return `${connections}, for at most ${seconds < 120 ? `${seconds} s` : `${Math.ceil(seconds / 60)} min`}`;
}

function switchOffVerdict({ complete, safeToSwitchOff }) {
    if (safeToSwitchOff) return condition("safe", "good");
    return condition(complete ? "not safe: the other nodes need it" : "not yet: it is still draining", "warn");
}

function nodeActions({ id, name, role, member, drained, witness }) {
    const action = (text, description, question, ...request) =>
        actionButton(text, description, () => (!question || confirm(question)) && change(description, ...request));
    const drainQuestion = `Drain ${name}? It hands over its virtual addresses and the leadership.`;
    const drain = () => reviewedChange(`Drain ${name}`, "PUT", `/v1/members/${id}/drain`, undefined, drainQuestion);
    const canLead = role === "follower" && member === "voter" && !drained && !witness;
    return [
        canLead &&
            action(
                "Make leader",
                `Make ${name} the leader`,
                `Make ${name} the leader?${state.status.anycast ? "" : " Virtual addresses may move to it."}`,
                "POST",
                "/v1/leader/transfer",
                { to: id },
            ),
        drained
            ? action("Undrain", `Undrain ${name}`, null, "DELETE", `/v1/members/${id}/drain`)
            : actionButton("Drain", `Drain ${name}`, drain),
    ];
}

function addressTable() {
    const holder = entry => (entry.holder === null ? "no node" : holdersOf(entry).map(nodeName).join(", "));
    return table({
        name: "Virtual addresses",
        items: state.status.virtualAddresses,
        key: entry => entry.address,
        text: entry => [entry.address, holder(entry)],
        empty: "There are no virtual addresses.",
        columns: [
            textColumn(
                "Address",
                entry => entry.address,
                entry => h("code", entry.address),
            ),
            textColumn("Held by", holder, entry => condition(holder(entry), entry.holder === null ? "bad" : "good")),
        ],
    });
}

function readinessTable() {
    const name = entry => nodeName(entry.node);
    const addresses = entry => entry.addresses?.join(", ") ?? "all";
    const verdict = entry => (entry.ready ? "yes" : "no");
    const ports = entry => state.status.nodes.find(({ id }) => id === entry.node).clientPorts ?? dash;
    const reasons = entry => entry.reasons.join("; ") || dash;
    return table({
        name: "Readiness",
        items: state.status.readiness,
        key: entry => `${entry.node} ${addresses(entry)}`,
        text: entry => [name(entry), addresses(entry), reasons(entry)],
        empty: "There are no nodes.",
        columns: [
            textColumn("Node", name),
            textColumn("Addresses", addresses),
            textColumn("Ready", verdict, entry => condition(verdict(entry), entry.ready ? "good" : "bad")),
            textColumn("Client ports", ports),
            textColumn("Conditions", reasons),
        ],
    });
}
