import Admin
import Control
import HTTP
import Model
import Posix
import Proxy

/// Tells the span exporter about its collector, and reports a problem while that takes no spans. Confined to the control
/// thread.
struct TraceExportMonitor {
    private static let subject = "trace export"

    private let exporter: SpanExporter
    private let origin: SpanExporter.Origin
    private let vitals: LocalNodeVitals
    private var collector = ""
    private var reportedFailure: String?

    init(_ node: NodeConfiguration, _ exporter: SpanExporter, _ vitals: LocalNodeVitals) {
        self.exporter = exporter
        self.vitals = vitals
        origin = SpanExporter.Origin(node: node.node.name, version: gwnodeVersion, lookUp: HostResolver.shared)
    }

    /// - Parameter settings: The settings with their secrets resolved.
    mutating func adopt(_ settings: TraceExportSettings?) {
        // The rest of the URL may hold a credential.
        collector = settings.flatMap { HTTPURL($0.url)?.authority } ?? ""
        exporter.configure(settings, origin: origin)
    }

    mutating func update() {
        let failure = exporter.failure
        guard failure != reportedFailure else { return }
        reportedFailure = failure
        guard let failure else { return vitals.resolveProblem(Self.subject) }
        let summary = "cannot send spans to the collector at \(collector): \(failure)"
        Log.warning("tracing: \(summary)")
        vitals.recordProblem(
            Self.subject, .warning, summary: summary,
            effect: "traces lack the gateway's spans; requests are not affected")
    }
}
