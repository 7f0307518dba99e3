// What surrounds every page: the navigation, the cluster's health, the state of the connection, and the sign-in form.

const pages = [
    overviewPage,
    requestsPage,
    routesPage,
    upstreamsPage,
    listenersPage,
    consumersPage,
    rateLimitsPage,
    cachePage,
    certificatesPage,
    nodesPage,
    historyPage,
];

const visiblePages = () => pages.filter(page => !state.part || page.isForParts);

const findPage = id => visiblePages().find(page => page.id === id);

const currentPage = () => findPage(state.location.page) ?? (state.part ? routesPage : overviewPage);

function shell() {
    if (state.tokenPrompt) return [signInPage()];
    const page = currentPage();
    const name = page.itemView && state.location.name;
    const isReady = state.lastMessageAt !== null;
    return [
        h("button.skip", { type: "button", onclick: focusHeading }, "Skip to main content"),
        sidebar(page),
        h(
            "div.content",
            h("header", verdict(), partChoice(), connectionLine()),
            h("div", { role: "alert" }, state.connectionError !== null && connectionNotice()),
            isReady &&
                h(
                    "main",
                    { key: linkTo(page.id, name), class: !state.isConnected && "stale" },
                    h(
                        "div.page-head",
                        h("h1", { tabindex: -1 }, name ? [pageLink(page.id, page.title), " / ", name] : page.title),
                        !name && [page.tools?.(), page.search && searchBox(page.search)],
                    ),
                    name ? page.itemView(name) : page.view(),
                ),
        ),
        h(
            "div.message",
            { role: "status" },
            state.message &&
                h(
                    "p",
                    { class: state.message.tone },
                    h("span", state.message.text),
                    h("button", { type: "button", onclick: () => update(state, { message: null }) }, "Dismiss"),
                ),
        ),
    ];
}

const focusHeading = () => document.querySelector("h1")?.focus({ preventScroll: true });

const brand = () =>
    h(
        "p.brand",
        h(
            "svg",
            { viewBox: "0 0 16 16", "aria-hidden": "true" },
            [
                [8, 3.5, 3],
                [3, 12.5, 2.5],
                [13, 12.5, 2.5],
            ].map(([cx, cy, r]) => h("circle", { cx, cy, r })),
        ),
        h("b", "gwnode"),
        h("span", state.status?.cluster),
    );

const problemBadge = count => count > 0 && h("span.tag.bad", { "aria-label": `${count} with problems` }, count);

function sidebar(current) {
    const hasToken = sessionStorage.getItem(tokenKey) !== null;
    return h(
        "aside",
        brand(),
        h(
            "nav",
            { "aria-label": "Pages" },
            visiblePages().map(page =>
                h(
                    "a",
                    { key: page.id, href: linkTo(page.id), "aria-current": page === current && "page" },
                    h("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: page.icon })),
                    page.title,
                    problemBadge(state.live && page.problemCount?.()),
                ),
            ),
        ),
        h(
            "footer",
            // A browser does not send the token when it follows a link.
            hasToken
                ? h(
                      "p",
                      state.access && `Role ${state.access.role} `,
                      h("button", { type: "button", onclick: () => useToken(null) }, "Sign out"),
                  )
                : h(
                      "p.optional",
                      h("a", { href: "/metrics" }, "Metrics"),
                      " · ",
                      h("a", { href: "/v1/openapi.json" }, "API"),
                  ),
            state.node && h("p.optional", `Version ${state.node.version}`),
        ),
    );
}

/** Returns the cluster's health as a text and a tone. What was last known may be out of date, so it is not shown. */
function health() {
    if (!state.isConnected) return ["health unknown", "bad"];
    const problems = state.status.problems;
    if (!problems.length) return ["healthy", "good"];
    if (problems.every(({ severity }) => severity === "warning"))
        return [`healthy, ${counted(problems.length, "warning")}`, "warn"];
    return [`${problems[0].severity}, ${counted(problems.length, "problem")}`, severityTones[problems[0].severity]];
}

function verdict() {
    if (!state.status) return null;
    const [text, tone] = health();
    const worst = state.isConnected && currentPage() !== overviewPage && state.status.problems[0];
    return h(
        "p.verdict",
        h("a.tag", { class: tone, href: linkTo("overview"), "aria-live": "polite" }, text),
        worst && h("span", worst.what),
    );
}

function documentTitle() {
    const [text, tone] = state.status ? health() : [];
    return [tone !== "good" && text, currentPage().title, state.status?.cluster, "gwnode"].filter(Boolean).join(" – ");
}

const partChoice = () =>
    state.part &&
    h(
        "label",
        "Part ",
        h(
            "select",
            { value: state.part, onchange: event => update(state, { part: event.target.value }) },
            state.access.parts.map(part => h("option", part)),
        ),
    );

const ownNodeName = () => state.node?.name ?? location.host;

function connectionLine() {
    const time = state.lastMessageAt && formatTime(state.lastMessageAt);
    return h(
        "p.connection",
        state.isConnected
            ? condition(`live from ${ownNodeName()} · ${time}`, "good")
            : time
              ? condition(`no response since ${time}`, "bad")
              : condition("connecting", "off"),
    );
}

function connectionNotice() {
    const others =
        state.status?.nodes.filter(node => node.id !== state.node.id && !node.admin.startsWith("unix:")) ?? [];
    const link = node => h("a", { href: `${location.protocol}//${node.admin}/${location.hash}` }, node.name);
    return h(
        "div.notice",
        h(
            "p",
            h(
                "strong",
                `${ownNodeName()} ${state.connectionError ? `says: ${state.connectionError}` : "does not answer"}.`,
            ),
            state.lastMessageAt && " This is the last known state.",
            " The page retries every second.",
        ),
        others.length > 0 &&
            h(
                "p",
                "The other nodes serve the same page: ",
                commaSeparated(others.map(link)),
                ". An admin address on loopback is only reachable from its own machine.",
            ),
    );
}

const searchBox = placeholder =>
    h("input.search", {
        type: "search",
        "aria-label": placeholder,
        "aria-keyshortcuts": "/",
        placeholder,
        autocomplete: "off",
        spellcheck: "false",
        value: state.location.query,
        oninput: event => setParameters({ q: event.target.value }),
    });

/** Loads the page again, so that nothing that the previous token could see remains. */
function useToken(token) {
    if (token) sessionStorage.setItem(tokenKey, token);
    else sessionStorage.removeItem(tokenKey);
    location.reload();
}

const signInPage = () =>
    h(
        "main.sign-in.card",
        brand(),
        h("h1", "Sign in"),
        h("p", { role: "alert" }, state.tokenPrompt),
        form(
            "Sign in",
            field("Token", "token", { type: "password", required: true, autofocus: true, pattern: " *[!-~]+ *" }),
            "Sign in",
            ({ token }) => useToken(token.trim()),
        ),
        h("p.faint", "Create one with ", h("code", "gwnode tokens create NAME --role read"), ". It stays in this tab."),
    );
