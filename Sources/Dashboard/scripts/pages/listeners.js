// The ports that serve clients.

const listenersPage = {
    id: "listeners",
    title: "Listeners",
    icon: "M6 2h8v12H6M1 8h9M7 5l3 3-3 3",
    search: "Search listeners",
    view: () =>
        card(
            "Listeners",
            "on the virtual addresses, and on each node's own address if its node file has one",
            loaded(useDocument("listeners", "/v1/listeners?stale", state.revision), ({ listeners }) =>
                listenerTable(listeners),
            ),
        ),
};

const listenerProtocols = ({ tls, http2, forwardTo, proxyProtocol }) =>
    [
        forwardTo ? "TCP" : "HTTP/1.1",
        http2 && "HTTP/2",
        tls && `TLS ${tls.minimumVersion}+`,
        tls?.clientCertificates && `client certificates ${tls.clientCertificates}`,
        proxyProtocol.length > 0 && "PROXY",
    ].filter(Boolean);

const listenerCertificates = ({ tls }) => (tls ? [...tls.certificates, ...(tls.acme ? ["ACME"] : [])] : []);

function listenerDestination({ redirectTo, redirectCertifiedTo, forwardTo }) {
    if (redirectTo) return `redirect to ${redirectTo}`;
    if (redirectCertifiedTo) {
        return [pageLink("routes", "routes"), h("small", `hosts with a certificate go to ${redirectCertifiedTo}`)];
    }
    if (!forwardTo) return pageLink("routes", "routes");
    return forwardTo.map(({ serverName, upstream }) =>
        h("p", serverName && [h("code", serverName), " → "], itemLink("upstreams", upstream)),
    );
}

const listenerTable = listeners =>
    table({
        name: "Listeners",
        items: listeners,
        key: listener => listener.name,
        empty: "There are no listeners.",
        text: listener => [
            listener.name,
            listener.port,
            listenerProtocols(listener),
            listenerCertificates(listener),
            listener.forwardTo?.flatMap(Object.values),
        ],
        columns: [
            textColumn("Listener", listener => listener.name),
            textColumn("Port", listener => String(listener.port)),
            { title: "Protocols", cell: listener => tags(listenerProtocols(listener)) },
            { title: "Destination", class: "long", cell: listenerDestination },
            {
                title: "Certificates",
                class: "long",
                cell: listener =>
                    listenerCertificates(listener).map(name => h("p", pageLink("certificates", name, { q: name }))),
            },
            state.status.tcpListeners &&
                numberColumn(
                    "TCP connections",
                    listener => state.status.tcpListeners.find(({ name }) => name === listener.name)?.connections,
                ),
        ],
    });
