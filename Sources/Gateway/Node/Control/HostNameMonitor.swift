import Admin
import Control
import HTTP
import Model
import Posix
import Raft
import State

/// Keeps the `HostAddressCache` fresh and saved, and reports the names that do not resolve. Confined to the control
/// thread.
struct HostNameMonitor {
    private static let subject = "host names"
    private static let checkInterval = Nanoseconds.milliseconds(200)

    private let context: NodeContext
    private var file: LastKnownHosts
    private var reported: [HostAddressCache.Failure] = []
    private var nextCheck = Instant.zero

    init(_ context: NodeContext) {
        self.context = context
        file = LastKnownHosts(dataDirectory: context.configuration.dataDirectory)
    }

    mutating func update() {
        guard Instant.now() >= nextCheck else { return }
        nextCheck = .now() + Self.checkInterval
        for peer in context.raft.status?.peers ?? [] {
            guard let name = HostPort(parsing: peer.address), name.numericAddress == nil else { continue }
            context.hosts.refreshPeer(name.host, connectedAt: peer.isConnected ? peer.resolved?.ip : nil)
        }
        file.saveIfChanged(context.hosts.lastKnown)
        let failures = context.hosts.retryFailures()
        if failures != reported { report(failures) }
        reported = failures
    }

    /// The names share one problem, because they usually fail together.
    private func report(_ failures: [HostAddressCache.Failure]) {
        let report = context.dataPlane.vitals
        guard let worst = failures.first(where: { !$0.hasAddresses }) ?? failures.first else {
            return report.resolveProblem(Self.subject)
        }
        let others = failures.count > 1 ? " and \(failures.count - 1) more" : ""
        let summary = "cannot resolve \(worst.host)\(others): \(worst.reason)"
        let effect = worst.hasAddresses ? "the last known addresses stay in use" : "this node cannot connect to it"
        if reported.isEmpty { Log.warning("names: \(summary); \(effect)", [.event("name-failed")]) }
        report.recordProblem(
            Self.subject, .warning, summary: summary, effect: effect,
            command: DNSResolutionStatus.diagnosticCommand(for: .host(worst.host)))
    }
}
