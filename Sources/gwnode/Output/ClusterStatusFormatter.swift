import Admin
import Model
import Posix
import State
import VirtualIP

/// Formats the full output of `gwnode status`: problems first, then the cluster's state, in 80 columns unless `wide` is set.
package enum ClusterStatusFormatter {
    private static let width = 80
    private static let maxAddressRows = 16

    package static func text(_ status: StatusDocument, coloured: Bool, wide: Bool = false) -> String {
        let limit = wide ? Int.max : width
        let verdict = ClusterHealth(status)
        var lines = ClusterProblemFormatter.lines(verdict.problems, coloured: coloured, width: limit)
        lines += ClusterProblemFormatter.omission(of: verdict.omittedProblems ?? 0)
        if !lines.isEmpty { lines.append("") }
        lines += wrapped(headline(status), to: limit)
        lines += upgrade(status).flatMap { wrapped($0, to: limit) }
        lines += failover(status, limit: limit) + takeover(status).flatMap { wrapped($0, to: limit) }
        if let lease = status.longLease {
            lines += wrapped("lease: \(lease.length) since \(lease.since), because \(lease.summary)", to: limit)
        }
        let addresses = VirtualAddressRow.rows(of: status, groupedAbove: wide ? .max : maxAddressRows)
        lines += VirtualAddressRow.table(addresses).lines(coloured: coloured, limit: limit) + [""]
        lines += (wide ? wideNodeTable(status) : nodeTable(status)).lines(coloured: coloured, limit: limit)
        lines += loads(status, ofAllNodes: wide).flatMap { wrapped($0, to: limit) }
        lines += (status.differingFiles ?? []).prefix(wide ? .max : 3).flatMap { wrapped($0.summary, to: limit) }
        lines += ForwardingFormatter.lines(status).flatMap { wrapped($0, to: limit) }
        if wide { lines += outdatedGuards(status) + movedConnections(status) + rebuiltConnections(status) }
        lines.append("")
        if wide { lines += ReadinessFormatter.lines(status, coloured: coloured) }
        if !status.upstreams.isEmpty {
            lines +=
                wide
                ? backends(status.upstreams).lines(coloured: coloured)
                : compactBackends(status.upstreams, coloured: coloured)
            lines.append("")
        }
        lines += tcpListeners(status.tcpListeners ?? [], coloured: coloured, limit: limit)
        lines += dnsNames(status.upstreams, coloured: coloured, limit: limit)
        lines += kubernetesServices(status.upstreams, isComplete: wide, limit: limit)
        lines += certificates(status.certificates ?? [], isComplete: wide, coloured: coloured, limit: limit)
        lines += queues(status.upstreams, coloured: coloured, limit: limit)
        lines.append(conclusion(verdict, coloured: coloured))
        return lines.map { $0 + "\n" }.joined()
    }

    /// Says where an upgrade stands, until its way back has ended.
    static func upgrade(_ status: StatusDocument) -> [String] {
        guard status.featureLevel == Int(FeatureLevel.ofPreviousRelease.rawValue) else { return [] }
        let waiting = status.olderMembers.map { "; newer features wait for \($0.joined(separator: ", "))" } ?? ""
        return ["upgrade: the way back to \(Release.previousVersion) is open\(waiting)"]
    }

    private static func loads(_ status: StatusDocument, ofAllNodes: Bool) -> [String] {
        let holders: Set<UInt64> = Set(status.virtualAddresses.flatMap(\.allHolders))
        return status.nodes.compactMap { node in
            guard let load = node.load, ofAllNodes || holders.isEmpty || holders.contains(node.id) else { return nil }
            return "load of \(node.name): \(printable(load.summary))"
        }
    }

    static func failoverText(_ status: StatusDocument) -> String {
        failover(status, limit: width).map { $0 + "\n" }.joined()
    }

    static func failover(_ status: StatusDocument, limit: Int) -> [String] {
        guard let failover = status.failover else { return [] }
        let text = "failover: \(failover.toleratedFailures == 0 ? "none; " : "")\(failover.summary)"
        return wrapped(text, to: limit) + (failover.command.map { ["  $ \(printable($0))"] } ?? [])
    }

    static func takeover(_ status: StatusDocument) -> [String] {
        guard let milliseconds = status.failover?.takeoverMilliseconds else { return [] }
        return ["takeover: about \(milliseconds) ms until another node claims a dead machine's addresses"]
    }

    static func conclusion(_ verdict: ClusterHealth, coloured: Bool) -> String {
        let count = verdict.problems.count + (verdict.omittedProblems ?? 0)
        let isHealthy = verdict.condition == .healthy
        var text = isHealthy ? "healthy" : ""
        if count > 0 {
            let noun = isHealthy ? "warning" : "problem"
            text += "\(isHealthy ? ", " : "")\(counted(count, noun)), above"
        }
        return coloured ? (isHealthy ? Terminal.Style.good : .bad).applied(to: text) : text
    }

    package static func backends(_ upstreams: [StatusDocument.Upstream]) -> TextTable {
        var table = TextTable(columns: [.left, .left, .left, .right, .left, .left, .right, .left])
        table.add(heading("UPSTREAM", "ALGORITHM", "BACKEND", "WEIGHT", "MODE", "HEALTH", "ACTIVE", "REASON"))
        for upstream in upstreams {
            for (index, backend) in upstream.backends.enumerated() {
                table.add([
                    .init(index == 0 ? upstream.name : ""), .init(index == 0 ? algorithm(of: upstream) : ""),
                    .init(backend.address), .init("\(backend.weight)"), mode(of: backend), health(of: backend),
                    .init("\(backend.activeRequests)"), .init(reason(of: backend), .faint),
                ])
            }
        }
        return table
    }

    /// Formats the backend table for 80 columns. A health reason that does not fit into its row is printed in full
    /// below the row.
    private static func compactBackends(_ upstreams: [StatusDocument.Upstream], coloured: Bool) -> [String] {
        let backends = upstreams.flatMap { upstream in
            upstream.compactBackends.enumerated().map { (name: $0 == 0 ? upstream.name : "", backend: $1) }
        }
        var table = TextTable(columns: [.left, .left, .right, .left, .left])
        table.add(heading("UPSTREAM", "BACKEND", "ACTIVE", "MODE", "HEALTH"))
        for (name, backend) in backends {
            table.add([
                .init(name), .init(backend.address), .init("\(backend.activeRequests)"), mode(of: backend),
                health(of: backend),
            ])
        }
        func styled(_ text: String, _ style: Terminal.Style) -> String { coloured ? style.applied(to: text) : text }
        let widest = table.lines(coloured: false, limit: width).map(\.count).max() ?? 0
        let rows = table.lines(coloured: coloured, limit: width)
        var lines = [rows[0] + "  " + styled("REASON", .heading)]
        for (row, (_, backend)) in zip(rows.dropFirst(), backends) {
            let reason = printable(reason(of: backend))
            // Pad the health text to the width of the HEALTH heading by hand, because the table does not pad its last
            // column.
            let gap = String(repeating: " ", count: "HEALTH".count - health(of: backend).text.count + 2)
            if widest + 2 + reason.count <= width {
                lines.append(row + gap + styled(reason, .faint))
            } else {
                lines.append(row)
                lines += HelpText.wrappedLines(of: reason, width: width - 4).map { "    " + styled($0, .faint) }
            }
        }
        return lines
    }

    private static func mode(of backend: StatusDocument.Backend) -> TextTable.Cell {
        guard backend.mode == BackendAdminMode.enabled.rawValue else { return .init(backend.mode, .faint) }
        return .init(backend.selected.map { $0 ? "selected" : "standby" } ?? backend.mode, .plain)
    }

    private static func health(of backend: StatusDocument.Backend) -> TextTable.Cell {
        .init(backend.healthy ? "up" : "down", backend.healthy ? .good : backend.isDecliningStandby ? .faint : .bad)
    }

    private static func reason(of backend: StatusDocument.Backend) -> String {
        backend.registration.map { "registered as \($0); \(backend.reason)" } ?? backend.reason
    }

    private static func tcpListeners(_ listeners: [StatusDocument.TCPListener], coloured: Bool, limit: Int) -> [String]
    {
        if listeners.isEmpty { return [] }
        var table = TextTable(columns: [.left, .right, .left, .right, .left])
        table.add(heading("TCP LISTENER", "PORT", "TLS", "OPEN", "UPSTREAMS"))
        for listener in listeners {
            let others = listener.upstreams.count > 3 ? ["\(listener.upstreams.count - 3) more"] : []
            table.add([
                .init(listener.name), .init("\(listener.port)" + (listener.lastPort.map { "-\($0)" } ?? "")),
                .init(listener.tls), .init("\(listener.connections)"),
                .init((listener.upstreams.prefix(3) + others).joined(separator: ", ")),
            ])
        }
        return table.lines(coloured: coloured, limit: limit) + [""]
    }

    /// Returns a line for each DNS name of a backend, with the number of addresses and the age of the DNS answer.
    private static func dnsNames(_ upstreams: [StatusDocument.Upstream], coloured: Bool, limit: Int) -> [String] {
        let lines = upstreams.flatMap { upstream in
            (upstream.names ?? []).flatMap { name -> [String] in
                let count = name.addresses.count
                let age = name.ageSeconds.map { "answered \($0) s ago" } ?? "no answer yet"
                let text =
                    "\(BackendDNSNameKey(upstream: upstream.name, name: name.name)): \(counted(count, "address", plural: "addresses")), \(age)"
                    + (name.problem.map { "; \($0)" } ?? "")
                let isBad = coloured && name.problem != nil
                return wrapped(text, to: limit).map { isBad ? Terminal.Style.bad.applied(to: $0) : $0 }
            }
        }
        return lines.isEmpty ? [] : lines + [""]
    }

    /// Returns a line for each ACME-managed certificate, with its expiry and renewal dates.
    private static func certificates(
        _ certificates: [StatusDocument.Certificate], isComplete: Bool, coloured: Bool, limit: Int
    ) -> [String] {
        let shown =
            isComplete || certificates.count <= maxCertificateLines
            ? certificates : Array(certificates.filter { $0.problem != nil }.prefix(maxCertificateLines))
        var lines = shown.flatMap { certificate -> [String] in
            func day(_ time: String?) -> String? { time.map { String($0.prefix(10)) } }
            var text = "certificate \(certificate.name)\(certificate.apex.map { " and \($0)" } ?? ""): "
            text += day(certificate.expiresAt).map { "expires \($0)" } ?? "none yet"
            if let renewal = day(certificate.renewsAt) { text += ", renews \(renewal)" }
            if certificate.problem != nil {
                text +=
                    "; last attempt failed, next \((certificate.retriesAt ?? "").prefix(16).replacing("T", with: " "))"
            }
            let isBad = coloured && certificate.problem != nil
            return wrapped(text, to: limit).map { isBad ? Terminal.Style.bad.applied(to: $0) : $0 }
        }
        if shown.count < certificates.count {
            lines += wrapped("\(certificateTotals(certificates)); --wide lists all", to: limit)
        }
        return lines.isEmpty ? [] : lines + [""]
    }

    private static let maxCertificateLines = 20

    static func certificateTotals(_ certificates: [StatusDocument.Certificate]) -> String {
        let expiries = certificates.compactMap(\.expiresAt)
        let first = expiries.min().map { ", the first expires \($0.prefix(10))" } ?? ""
        return "certificates: \(expiries.count) of \(certificates.count) issued\(first)"
    }

    static func queue(of upstream: StatusDocument.Upstream) -> String? {
        guard let queue = upstream.queue else { return nil }
        let requests = queue.waiting == 1 ? "1 request waits" : "\(queue.waiting) requests wait"
        return "upstream \(upstream.name): \(requests): \(queue.reason)"
    }

    /// Returns a line for each upstream that has queued requests, with the reason why they are waiting.
    private static func queues(_ upstreams: [StatusDocument.Upstream], coloured: Bool, limit: Int) -> [String] {
        let lines = upstreams.compactMap(queue).flatMap { wrapped($0, to: limit) }
        if lines.isEmpty { return [] }
        return lines.map { coloured ? Terminal.Style.bad.applied(to: $0) : $0 } + [""]
    }

    /// Returns the upstream's load-balancing algorithm, followed by the desired number of backends if scaling is
    /// configured.
    private static func algorithm(of upstream: StatusDocument.Upstream) -> String {
        guard let desired = upstream.scaling?.desired else { return upstream.algorithm }
        return "\(upstream.algorithm), needs \(desired)"
    }

    static func headline(_ status: StatusDocument) -> String {
        if status.nodes.isEmpty { return "cluster \(status.cluster): unknown until this node has started" }
        let leader = status.leader.map { "leader \(name(of: $0, status))" } ?? "no leader"
        let quorum = status.quorum ? "quorum" : "no quorum"
        let revision = status.revision == 0 ? "no configuration" : "configuration \(status.revision)"
        let view = status.stale ? "; one node's view, may be outdated" : ""
        return "cluster \(status.cluster): \(leader), term \(status.term), \(quorum), \(revision)\(view)"
    }

    static func nodeTable(_ status: StatusDocument) -> TextTable {
        var table = TextTable(columns: [.left, .left, .left, .right, .left, .left])
        table.add(heading("NODE", "ROLE", "MEMBER", "LAG", "VERSION", "ADMIN"))
        for node in status.nodes {
            let style: Terminal.Style = node.alive ? .plain : .faint
            table.add([
                .init(node.name), role(of: node), .init(membership(of: node, status)),
                .init(node.trailing.map { "\($0)" } ?? "-", style), .init(node.version ?? "-", style),
                .init(node.admin, style),
            ])
        }
        return table
    }

    private static func wideNodeTable(_ status: StatusDocument) -> TextTable {
        let columns: [TextTable.Alignment] = [
            .left, .right, .left, .left, .right, .right, .right, .right, .left, .right, .left, .left, .left,
        ]
        var table = TextTable(columns: columns)
        table.add(
            heading(
                "NODE", "ID", "MEMBER", "ROLE", "TERM", "COMMIT", "APPLIED", "LAG", "FENCE", "PID", "VERSION",
                "RAFT", "ADMIN"))
        for node in status.nodes {
            let style: Terminal.Style = node.alive ? .plain : .faint
            func cell(_ value: (some CustomStringConvertible)?) -> TextTable.Cell {
                .init(value?.description ?? "-", style)
            }
            table.add([
                .init(node.name), cell(node.id), .init(membership(of: node, status)), role(of: node), cell(node.term),
                cell(node.commitIndex), cell(node.appliedIndex), cell(node.trailing), cell(node.fence),
                cell(node.pid), cell(node.version), cell(node.raft), cell(node.admin),
            ])
        }
        return table
    }

    private static func role(of node: StatusDocument.Node) -> TextTable.Cell {
        .init(node.role.rawValue, !node.alive ? .bad : node.role == .leader ? .good : .plain)
    }

    /// Returns a line for each node whose guard process, which manages its virtual addresses, runs a different version
    /// than the node. An in-place upgrade does not replace that process.
    private static func outdatedGuards(_ status: StatusDocument) -> [String] {
        status.nodes.compactMap { node in
            guard let guardProcess = node.guard, let version = node.version, guardProcess.version != version else {
                return nil
            }
            return printable(
                "\(node.name) still has the guard process of version \(guardProcess.version), pid \(guardProcess.pid)")
        }
    }

    /// Returns a status line for each node that has migrated open client connections to or from another node.
    private static func movedConnections(_ status: StatusDocument) -> [String] {
        status.nodes.compactMap { node in
            guard let moved = node.movedConnections, moved.hasMoved else { return nil }
            return printable(
                "\(node.name) handed over \(moved.away) open connections, took over \(moved.here), lost \(moved.lost)")
        }
    }

    /// Returns a status line for each node that has rebuilt the client TCP connections of a dead node.
    private static func rebuiltConnections(_ status: StatusDocument) -> [String] {
        status.nodes.compactMap { node in
            guard let rebuilt = node.rebuiltConnections, rebuilt.hasRebuilt else { return nil }
            return printable(
                "\(node.name) restored \(rebuilt.here) open connections of dead nodes and closed \(rebuilt.ended)")
        }
    }

    /// Returns a line for each Kubernetes Service, and one for each upstream whose backends the table has left out.
    private static func kubernetesServices(_ upstreams: [StatusDocument.Upstream], isComplete: Bool, limit: Int)
        -> [String]
    {
        let lines = upstreams.flatMap { upstream in
            let services = (upstream.kubernetes ?? []).map { entry in
                "Service \(entry.service) of \(upstream.name): "
                    + (entry.endpoints.map { counted($0, "endpoint") } ?? "not listed yet")
            }
            let hidden = isComplete ? 0 : upstream.backends.count - upstream.compactBackends.count
            return services + (hidden > 0 ? ["`gwnode backend list` shows \(hidden) more of \(upstream.name)"] : [])
        }
        return lines.isEmpty ? [] : lines.flatMap { HelpText.wrappedLines(of: $0, width: limit) } + [""]
    }

    private static func membership(of node: StatusDocument.Node, _ status: StatusDocument) -> String {
        let words: [String?] = [
            node.member.rawValue, node.transition?.rawValue, status.isWitness(node) ? "witness" : nil,
            node.drained ? "drained" : nil,
        ]
        return words.compactMap(\.self).joined(separator: ", ")
    }

    private static func heading(_ titles: String...) -> [TextTable.Cell] { titles.map { .init($0, .heading) } }

    static func name(of id: UInt64, _ status: StatusDocument) -> String {
        status.nodes.first { $0.id == id }?.name ?? "node \(id)"
    }

    static func wrapped(_ text: String, to limit: Int) -> [String] {
        HelpText.wrappedLines(of: printable(text), width: limit)
    }
}

extension StatusDocument.Upstream {
    private static let maxKubernetesRows = 20

    /// The backends for the short status. A Service can have thousands, so those that need attention come first.
    fileprivate var compactBackends: [StatusDocument.Backend] {
        guard kubernetes != nil, backends.count > Self.maxKubernetesRows else { return backends }
        return Array((backends.filter { !$0.isUsable } + backends.filter(\.isUsable)).prefix(Self.maxKubernetesRows))
    }
}
