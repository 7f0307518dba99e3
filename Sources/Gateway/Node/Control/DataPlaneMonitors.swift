import Admin
import Model
import Posix
import Proxy

/// Reports the problems with what the workers depend on: auth providers, memory, sockets, disks and the trace collector.
/// Confined to the control thread.
struct DataPlaneMonitors {
    private let isWitness: Bool
    private let workers: WorkerPool
    private let report: LocalNodeVitals
    private var sockets: SocketShortageMonitor = SocketShortageMonitor()
    private var authProviders: AuthProviderMonitor
    private var buffering: BufferingMonitor
    private let fileRoots: FileRootMonitor
    private var overload: OverloadMonitor
    private var traceExport: TraceExportMonitor
    private var unavailableFiles: UnavailableFileMonitor

    init(_ node: NodeConfiguration, _ workers: WorkerPool, _ report: LocalNodeVitals) {
        isWitness = node.isWitness
        (self.workers, self.report) = (workers, report)
        authProviders = AuthProviderMonitor(workers, report)
        buffering = BufferingMonitor(workers.bufferStorage, report)
        fileRoots = FileRootMonitor(workers, report)
        overload = OverloadMonitor(workers, report)
        traceExport = TraceExportMonitor(node, workers.spans, report)
        unavailableFiles = UnavailableFileMonitor(workers, report)
    }

    /// A witness serves nobody, so it needs none of the directories that a configuration names.
    mutating func adoptDirectories(of configuration: GatewayConfiguration) {
        if isWitness { return }
        buffering.adopt(configuration)
        fileRoots.adopt(configuration)
    }

    /// - Parameter settings: The settings with their secrets resolved.
    mutating func adopt(_ settings: TraceExportSettings?) { traceExport.adopt(settings) }

    /// Call periodically.
    mutating func update() {
        authProviders.update()
        fileRoots.update()
        buffering.update()
        overload.update()
        workers.deferredResets.update()
        sockets.update(report, refusal: workers.takeShortage(), at: .now())
        traceExport.update()
        unavailableFiles.update()
    }
}
