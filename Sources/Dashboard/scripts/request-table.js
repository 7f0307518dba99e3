// A table of requests, whose rows open to show the attempts and where the time went.

const requestKey = request => `${request.node} ${request.time} ${request.id}`;

const statusTone = status => (status >= 500 ? "bad" : status >= 400 ? "warn" : "good");

const milliseconds = seconds => formatMilliseconds(seconds * 1000);

function requestLine({ method, host, path, protocol }) {
    return method ? `${method} ${host ?? ""}${path ?? ""}` : protocol;
}

/** Whether a row is open or has the keyboard's focus, so that newer requests must not push it away. */
const isReadingRequests = view => Boolean(view.opened || document.querySelector(".disclosure:focus-visible"));

function requestTable(name, requests, empty, text) {
    const view = pageState(name);
    if (!isReadingRequests(view) || !view.requests) view.requests = requests;
    const isOpen = request => view.opened === requestKey(request);
    const toggle = request =>
        h(
            "button.disclosure",
            {
                type: "button",
                "aria-expanded": String(isOpen(request)),
                "aria-label": `Details of ${requestLine(request)} at ${formatTime(request.time)}`,
                onclick: () => update(view, { opened: isOpen(request) ? null : requestKey(request) }),
            },
            formatTime(request.time),
        );
    const status = request =>
        request.status
            ? tag(request.status, request.failed && request.status < 400 ? "bad" : statusTone(request.status))
            : dash;
    return table({
        name,
        items: view.requests,
        key: requestKey,
        empty,
        text,
        details: request => isOpen(request) && requestDetails(request),
        columns: [
            { title: "Time", cell: toggle },
            textColumn("Status", request => String(request.status), status),
            { title: "Request", class: "long", cell: request => h("code", requestLine(request)) },
            textColumn(
                "Route",
                request => request.route ?? "",
                request => itemLink("routes", request.route),
            ),
            textColumn("Client", request => request.consumer ?? request.client),
            textColumn("Reason", request => request.reason ?? request.grpcStatus ?? ""),
            numberColumn("Duration", request => request.seconds, milliseconds),
        ],
    });
}

function requestDetails(request) {
    return h(
        "div.request-details",
        facts("facts", [
            ["Reason", request.reason && [request.reason, request.detail && `: ${request.detail}`]],
            ["Client", `${request.client}, ${request.protocol}`],
            ["Consumer", request.consumer],
            ["Upstream", itemLink("upstreams", request.upstream)],
            ["Cache", request.cache],
            ["gRPC status", request.grpcStatus],
            ["Size", `${formatBytes(request.bytesReceived)} received, ${formatBytes(request.bytesSent)} sent`],
            ["Node", request.node],
            ["Request ID", request.id && h("code", request.id)],
            ["Trace ID", request.traceId && h("code", request.traceId)],
        ]),
        h(
            "div",
            requestTiming(request),
            h(
                "ol.attempts",
                { "aria-label": "Attempts" },
                request.attempts.map(attempt =>
                    h(
                        "li",
                        h("code", attempt.backend),
                        " ",
                        attempt.result,
                        attempt.status && ` with ${attempt.status}`,
                        ` after ${milliseconds(attempt.seconds)}`,
                        attempt.hedged && ", hedged",
                        attempt.detail && `: ${attempt.detail}`,
                    ),
                ),
            ),
            request.attemptCount > request.attempts.length && h("p.faint", `${request.attemptCount} attempts in all`),
        ),
    );
}

function requestTiming({ timing, seconds }) {
    let start = 0;
    return facts(
        "timing",
        ["gateway", "retries", "connect", "backend", "transfer"].map(phase => {
            const length = percentOf(timing[phase], seconds) ?? 0;
            start += length;
            return [phase, [bar(start - length, length, "blue"), h("span", milliseconds(timing[phase] ?? 0))]];
        }),
    );
}

const unansweredNodes = (nodes = []) =>
    nodes.map(({ node, reason }) => h("p.empty.warn", `The requests of ${node} are missing: ${reason}.`));

/** The newest failed requests that match `filters`, which are parameters of `GET /v1/requests`. */
function recentFailures(filters = {}) {
    const name = "Recent failed requests";
    const version = Math.floor(state.lastMessageAt / 2000);
    const result = useDocument(
        name,
        `/v1/requests?${queryString({ ...filters, limit: 5, part: state.part })}`,
        version,
    );
    return card(
        name,
        pageLink("requests", "All requests", filters),
        loaded(result, data => [
            unansweredNodes(data.unanswered),
            requestTable(name, data.requests.toReversed(), "No request has failed."),
        ]),
    );
}
