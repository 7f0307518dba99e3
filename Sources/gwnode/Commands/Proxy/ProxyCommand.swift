import Glibc
import HTTP
import Model
import Node
import Posix

struct ProxyCommand: Command {
    static let syntax = CommandSyntax(
        name: "proxy", section: .run,
        options: [
            .list(
                "--to", "HOST:PORT[,...]", "Forward to this server; repeat it for more. A port alone means 127.0.0.1."),
            .value("--listen", "[IP]:PORT", "Listen on this address. Default: :8080."),
            .flag("--tcp", "Forward TCP connections of any protocol instead of HTTP requests."),
            .value("--directory", "DIR", "Keep configuration files and data in DIR. Default: delete them at exit."),
            .flag("--print", "Print the equivalent configuration files and exit."),
        ],
        summary: "Runs a reverse proxy without a configuration file.",
        details: """
            Runs a single node with default settings until ^C. Requests are balanced across all servers. Each server is \
            health-checked every second, and failed requests are retried on another one. With --directory, \
            `gwnode run` can start the same node again later.
            """,
        examples: [
            ("gwnode proxy --listen :8080 --to 127.0.0.1:3000", "Forward http://localhost:8080 to port 3000"),
            ("gwnode proxy --to 3000 --to 3001", "Balance across two servers on this machine"),
            ("gwnode proxy --tcp --listen :6432 --to 5432", "Forward connections to a database"),
            ("gwnode proxy --to 3000 --directory gateway", "Keep the files, to edit them later"),
        ])

    /// The drain timeout at exit. It is short because development servers keep connections open indefinitely, and the
    /// user expects ^C to act at once.
    private static let drainTimeout = Nanoseconds.milliseconds(300)
    private static let startTimeout = Nanoseconds.seconds(10)

    private let listen: SocketAddress
    private let targets: [HostPort]
    private let isTCP: Bool
    /// The directory for configuration files and data. If nil, a temporary directory is used and removed at exit.
    private let directory: String?
    private let printsOnly: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        guard let list = arguments.items("--to") else {
            throw UsageError("proxy needs --to HOST:PORT, the server to forward to")
        }
        targets = try list.map(Self.target)
        listen =
            try arguments.value("--listen", as: "[IP]:PORT, as in :8080 or 127.0.0.1:8080", Self.listenAddress)
            ?? SocketAddress(ip: ListenAddressSet.wildcardAddress, port: 8080)
        (directory, printsOnly) = (arguments.value("--directory"), arguments.has("--print"))
        isTCP = arguments.has("--tcp")
    }

    func run() throws(CommandError) {
        let plan = ProxyCommandConfiguration(
            listen: listen, backends: ProxyCommandPreflight.backends(targets),
            admin: try ProxyCommandPreflight.freeLoopbackAddress(preferring: 8091),
            raft: try ProxyCommandPreflight.freeLoopbackAddress(preferring: 8101), isTCP: isTCP)
        if printsOnly {
            Terminal.write(
                "// \(ProxyCommandConfiguration.nodeFileName)\n\(plan.nodeFile)\n// \(ProxyCommandConfiguration.gatewayFileName)\n\(plan.gatewayFile)"
            )
            return
        }
        try ProxyCommandPreflight.requireFree(listen)
        let workingDirectory = try prepareDirectory()
        defer { if directory == nil { TemporaryDirectory.remove(workingDirectory) } }
        let path = "\(workingDirectory)/\(ProxyCommandConfiguration.nodeFileName)"
        try CommandLineFileIO.write(Array(plan.nodeFile.utf8), to: path, mode: 0o644)
        try CommandLineFileIO.write(
            Array(plan.gatewayFile.utf8), to: "\(workingDirectory)/\(ProxyCommandConfiguration.gatewayFileName)",
            mode: 0o644)
        defer { Log.flush() }
        do throws(StartupError) { try serve(plan, path: path) } catch {
            throw CommandError(.failure, lines: error.description.split(separator: "\n").map(String.init))
        }
    }

    /// Creates the working directory. Throws if it already contains configuration files, because the user may have
    /// edited them.
    private func prepareDirectory() throws(CommandError) -> String {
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

    private func serve(_ plan: ProxyCommandConfiguration, path: String) throws(StartupError) {
        // Block the signals before any other thread starts, so that all threads inherit the mask and only this one
        // receives them.
        let signals = try StartupError.wrap { () throws(SystemError) in
            try SignalDescriptor([SIGINT, SIGTERM, SIGHUP])
        }
        ignoreSignalsOfFailedWrites()
        let (configuration, seed) = try RunCommand.prepare(path)
        // Log only errors, because a node's startup and shutdown messages are meant for cluster operators and would be
        // noise in `gwnode proxy`.
        Log.setLevel(.error)
        let node = try GatewayNode(configuration, path: path, seed: seed, oldProcess: nil)
        defer {
            Log.setLevel(.error)
            node.stop(finishingWithin: Self.drainTimeout)
        }
        let deadline = Instant.now() + Self.startTimeout
        while ProxyCommandPreflight.connectError(to: plan.clientAddress) != nil {
            if Instant.now() > deadline {
                throw StartupError("no connection to \(plan.clientAddress) after \(Self.startTimeout)")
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

    /// Parses a `--to` value: `HOST:PORT`, an `http://` URL, or a port alone, which means 127.0.0.1.
    static func target(_ text: String) throws(UsageError) -> HostPort {
        if text.hasPrefix("https://") {
            throw UsageError(
                "--to \(printable(text)): HTTPS servers need a gateway file with `tls` in the upstream; "
                    + "start with the files that --print shows")
        }
        var address = text.hasPrefix("http://") ? String(text.dropFirst("http://".count)) : text
        if address.hasSuffix("/") { address.removeLast() }
        if let port = port(address) { return HostPort(host: "127.0.0.1", port: port) }
        if let target = HostPort(parsing: address) { return target }
        throw UsageError("--to \(printable(text)) is not HOST:PORT, as in 127.0.0.1:3000 or localhost:3000")
    }

    private static func listenAddress(_ text: String) -> SocketAddress? {
        if let port = port(text) { return SocketAddress(ip: ListenAddressSet.wildcardAddress, port: port) }
        return HostPort(parsing: text.replacing("localhost:", with: "127.0.0.1:"))?.numericAddress
    }

    /// Parses a port written as `3000` or `:3000`. Returns nil for anything else.
    private static func port(_ text: String) -> UInt16? {
        let digits = text.hasPrefix(":") ? text.dropFirst() : text[...]
        guard digits.utf8.allSatisfy({ 0x30...0x39 ~= $0 }), let port = UInt16(digits), port > 0 else { return nil }
        return port
    }
}
