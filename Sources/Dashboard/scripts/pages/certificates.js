// The certificates from ACME, from `gwnode certificates add` and from files, with those that need attention first.

const certificatesPage = {
    id: "certificates",
    title: "Certificates",
    icon: "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2",
    search: "Search names and hosts",
    problemCount: () => state.status.certificates?.filter(certificate => certificate.problem).length,
    view: () => {
        // Files can change without an event, so the list is also reloaded every minute.
        const version = `${state.revision} ${lastEventOf("certificate")} ${Math.floor(Date.now() / 60_000)}`;
        const list = useDocument("certificates", "/v1/certificates?stale", version);
        return [
            card("Certificates", `files are those of ${state.node.name}`, loaded(list, certificateTable)),
            card("Hosts", `what ${state.node.name} presents to each`, loaded(list, hostCertificateTable)),
        ];
    },
};

/** The node warns equally early. */
const expiryWarningDays = 14;
// RFC 5280 gives a certificate that never expires a date in the year 9999.
const maxShownDays = 36_500;

const daysLeft = ({ expiresAt }) => (expiresAt ? Math.floor((Date.parse(expiresAt) - Date.now()) / 86_400_000) : null);

function certificateCondition(certificate) {
    const days = daysLeft(certificate);
    if (days === null) return ["not issued yet", certificate.problem ? "bad" : "warn"];
    if (days < 0) return ["expired", "bad"];
    if (certificate.problem) return ["renewal fails", "warn"];
    // A short-lived certificate that is renewed in time needs no attention.
    const isRenewedInTime = Date.parse(certificate.renewsAt) > Date.now();
    return days < expiryWarningDays && !isRenewedInTime ? ["expires soon", "warn"] : ["valid", "good"];
}

const certificateNote = ({ problem, help, retriesAt, renewsAt, author, changedAt }) =>
    [
        problem,
        help,
        retriesAt && `next attempt at ${formatTime(retriesAt)}`,
        !problem && renewsAt && `renews on ${formatDate(renewsAt)}`,
        author && `added by ${author} on ${formatDate(changedAt)}`,
    ]
        .filter(Boolean)
        .join("; ");

function certificateTable({ certificates, files = [] }) {
    const urgency = certificate => ["bad", "warn", "good"].indexOf(certificate.condition[1]);
    const items = [
        ...(state.status.certificates ?? []).map(certificate => ({
            ...certificate,
            source: "ACME",
            hosts: certificate.apex && [certificate.name, certificate.apex],
        })),
        ...certificates.map(certificate => ({ ...certificate, source: "stored" })),
        ...files.map(file => ({ ...file, name: file.path, source: "file" })),
    ].map(certificate => ({ ...certificate, condition: certificateCondition(certificate) }));
    return table({
        name: "Certificates",
        items: items.sort((a, b) => urgency(a) - urgency(b)),
        key: ({ source, name }) => `${source} ${name}`,
        empty: "No listener or upstream uses a certificate.",
        text: ({ name, hosts, source, condition }) => [name, hosts, source, condition[0]],
        columns: [
            {
                ...textColumn(
                    "Certificate",
                    one => one.name,
                    ({ name, hosts }) => [name, hosts && h("small", hosts.join(", "))],
                ),
                class: "long",
            },
            textColumn("Source", certificate => certificate.source),
            textColumn(
                "State",
                certificate => certificate.condition[0],
                certificate => condition(...certificate.condition),
            ),
            textColumn("Expires", certificate => formatDate(certificate.expiresAt)),
            numberColumn("Days left", daysLeft, days => (days < 0 || days > maxShownDays ? dash : formatNumber(days))),
            { title: "Notes", class: "long", cell: certificateNote },
        ],
    });
}

function hostCertificateTable({ hosts = [] }) {
    const presented = ({ certificates }) =>
        certificates.map(({ name, source }) => `${name} (${source === "acme" ? "ACME" : source})`).join(" or ");
    const coverage = ({ covered, certificates }) => {
        if (covered) return ["covered", "good"];
        return [certificates.length ? "gets the default" : "no certificate", "warn"];
    };
    return table({
        name: "Hosts",
        items: [...hosts].sort((a, b) => a.covered - b.covered),
        key: ({ listener, host }) => `${listener} ${host}`,
        empty: "No host is served over TLS.",
        text: entry => [entry.host, entry.listener, presented(entry), coverage(entry)[0]],
        columns: [
            { ...textColumn("Host", entry => entry.host), class: "long" },
            textColumn("Listener", entry => entry.listener),
            textColumn(
                "State",
                entry => coverage(entry)[0],
                entry => condition(...coverage(entry)),
            ),
            { ...textColumn("Certificate", entry => presented(entry) || dash), class: "long" },
        ],
    });
}
