import Gateway
import Glibc
import Posix

/// `gwnode proxy`: one node that needs no file, until ^C.
enum ProxyCommand {
    /// Development servers keep connections open for ever, and who stops this does not want to wait for them.
    private static let endLimit = Nanoseconds.milliseconds(300)
    private static let startLimit = Nanoseconds.seconds(10)

    /// - Parameter directory: Where files and data stay; nil for a place that is removed at the end.
    static func run(
        listen: SocketAddress, to targets: [HostPort], directory: String?, prints: Bool
    ) throws(CommandFailure) -> ExitCode {
        let plan = ProxyPlan(
            listen: listen, backends: ProxyAddresses.backends(targets),
            admin: try ProxyAddresses.freeLocal(preferring: 8091), raft: try ProxyAddresses.freeLocal(preferring: 8101))
        if prints {
            Terminal.write(
                "// \(ProxyPlan.nodeName)\n\(plan.nodeFile)\n// \(ProxyPlan.gatewayName)\n\(plan.gatewayFile)")
            return .success
        }
        try ProxyAddresses.expectFree(listen)
        let folder = try place(directory)
        defer { if directory == nil { TemporaryDirectory.remove(folder) } }
        let path = "\(folder)/\(ProxyPlan.nodeName)"
        try File.write(Array(plan.nodeFile.utf8), to: path, mode: 0o644)
        try File.write(Array(plan.gatewayFile.utf8), to: "\(folder)/\(ProxyPlan.gatewayName)", mode: 0o644)
        defer { Log.flush() }
        do throws(StartFailure) { try serve(plan, path: path, directory: directory) } catch {
            throw CommandFailure(.failure, lines: error.description.split(separator: "\n").map(String.init))
        }
        return .success
    }

    /// Files that somebody may have edited are never replaced.
    private static func place(_ directory: String?) throws(CommandFailure) -> String {
        for name in [ProxyPlan.nodeName, ProxyPlan.gatewayName] {
            guard let directory, access("\(directory)/\(name)", F_OK) == 0 else { continue }
            throw CommandFailure(
                .failure,
                "\(directory)/\(name) already exists; start it with `gwnode run --config \(directory)/\(ProxyPlan.nodeName)`, "
                    + "or use another --directory")
        }
        do throws(SystemError) {
            guard let directory else { return try TemporaryDirectory.make("gwnode-proxy") }
            try makeDirectories(directory)
            return directory
        } catch {
            throw CommandFailure(.failure, "\(error); \(error.cure)")
        }
    }

    private static func serve(_ plan: ProxyPlan, path: String, directory: String?) throws(StartFailure) {
        // Before any other thread, so that all of them leave the signals to this one.
        let signals = try StartFailure.wrap { () throws(SystemError) in
            try SignalDescriptor([SIGINT, SIGTERM, SIGHUP])
        }
        ignoreBrokenPipes()
        let (configuration, seed) = try Run.prepare(path)
        // What a node says of its start and of its end is for those who operate one.
        Log.setLevel(.error)
        let node = try GatewayNode(configuration, path: path, seed: seed, oldProcess: nil)
        defer {
            Log.setLevel(.error)
            node.stop(finishingWithin: endLimit)
        }
        let deadline = Instant.now() + startLimit
        while ProxyAddresses.obstacle(to: plan.client) != nil {
            if Instant.now() > deadline { throw StartFailure("no connection to \(plan.client) after \(startLimit)") }
            if signals.arrives(withinMilliseconds: 5) { return }
        }
        Terminal.write(ProxyText.introduction(plan, directory: directory))
        for backend in plan.backends {
            if let obstacle = ProxyAddresses.obstacle(to: backend) {
                Terminal.note(ProxyText.absence(backend, obstacle))
            }
        }
        while !signals.arrives(withinMilliseconds: 1000) {
            if let reason = node.failureReason { throw StartFailure("\(reason)") }
            // By now the first checks are done, and what is told is news.
            Log.setLevel(configuration.logLevel)
        }
    }
}
