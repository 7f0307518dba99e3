import Glibc
import HTTP
import Model
import Node
import Posix

/// Implements `gwnode proxy`, which runs a single node with a generated configuration until ^C.
enum ProxyCommand {
    /// The drain timeout at exit. It is short because development servers keep connections open indefinitely, and the
    /// user expects ^C to act at once.
    private static let drainTimeout = Nanoseconds.milliseconds(300)
    private static let startTimeout = Nanoseconds.seconds(10)

    /// Runs the proxy until it is interrupted.
    ///
    /// - Parameter directory: The directory for configuration files and data. If nil, a temporary directory is used and
    ///   removed at exit.
    static func run(
        listen: SocketAddress, to targets: [HostPort], isTCP: Bool, directory: String?, printsOnly: Bool
    ) throws(CommandError) -> ExitCode {
        let plan = ProxyCommandConfiguration(
            listen: listen, backends: ProxyCommandPreflight.backends(targets),
            admin: try ProxyCommandPreflight.freeLoopbackAddress(preferring: 8091),
            raft: try ProxyCommandPreflight.freeLoopbackAddress(preferring: 8101), isTCP: isTCP)
        if printsOnly {
            Terminal.write(
                "// \(ProxyCommandConfiguration.nodeFileName)\n\(plan.nodeFile)\n// \(ProxyCommandConfiguration.gatewayFileName)\n\(plan.gatewayFile)"
            )
            return .success
        }
        try ProxyCommandPreflight.requireFree(listen)
        let workingDirectory = try prepareDirectory(directory)
        defer { if directory == nil { TemporaryDirectory.remove(workingDirectory) } }
        let path = "\(workingDirectory)/\(ProxyCommandConfiguration.nodeFileName)"
        try CommandLineFileIO.write(Array(plan.nodeFile.utf8), to: path, mode: 0o644)
        try CommandLineFileIO.write(
            Array(plan.gatewayFile.utf8), to: "\(workingDirectory)/\(ProxyCommandConfiguration.gatewayFileName)",
            mode: 0o644)
        defer { Log.flush() }
        do throws(StartupError) { try serve(plan, path: path, directory: directory) } catch {
            throw CommandError(.failure, lines: error.description.split(separator: "\n").map(String.init))
        }
        return .success
    }

    /// Creates the working directory. Throws if it already contains configuration files, because the user may have
    /// edited them.
    private static func prepareDirectory(_ directory: String?) throws(CommandError) -> String {
        for name in [ProxyCommandConfiguration.nodeFileName, ProxyCommandConfiguration.gatewayFileName] {
            guard let directory, access("\(directory)/\(name)", F_OK) == 0 else { continue }
            throw CommandError(
                .failure,
                "\(directory)/\(name) already exists; start it with `gwnode run --config \(directory)/\(ProxyCommandConfiguration.nodeFileName)`, "
                    + "or use another --directory")
        }
        do throws(SystemError) {
            guard let directory else { return try TemporaryDirectory.make("gwnode-proxy") }
            try makeDirectories(directory)
            return directory
        } catch {
            throw CommandError(.failure, "\(error); \(error.hint)")
        }
    }

    private static func serve(_ plan: ProxyCommandConfiguration, path: String, directory: String?) throws(StartupError)
    {
        // Block the signals before any other thread starts, so that all threads inherit the mask and only this one
        // receives them.
        let signals = try StartupError.wrap { () throws(SystemError) in
            try SignalDescriptor([SIGINT, SIGTERM, SIGHUP])
        }
        ignoreBrokenPipes()
        let (configuration, seed) = try RunCommand.prepare(path)
        // Log only errors, because a node's startup and shutdown messages are meant for cluster operators and would be
        // noise in `gwnode proxy`.
        Log.setLevel(.error)
        let node = try GatewayNode(configuration, path: path, seed: seed, oldProcess: nil)
        defer {
            Log.setLevel(.error)
            node.stop(finishingWithin: drainTimeout)
        }
        let deadline = Instant.now() + startTimeout
        while ProxyCommandPreflight.connectError(to: plan.clientAddress) != nil {
            if Instant.now() > deadline {
                throw StartupError("no connection to \(plan.clientAddress) after \(startTimeout)")
            }
            if signals.waitForSignal(withinMilliseconds: 5) { return }
        }
        Terminal.write(ProxyCommandMessages.banner(plan, directory: directory))
        for backend in plan.backends {
            if let connectError = ProxyCommandPreflight.connectError(to: backend) {
                Terminal.writeNotice(ProxyCommandMessages.unreachableNotice(backend, connectError))
            }
        }
        while !signals.waitForSignal(withinMilliseconds: 1000) {
            if let reason = node.failureReason { throw StartupError("\(reason)") }
            // Restore the configured log level. The initial health checks are over by now, so further messages report
            // real changes.
            Log.setLevel(configuration.logLevel)
        }
    }
}
