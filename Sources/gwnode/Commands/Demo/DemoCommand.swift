import Admin
import Glibc
import Node
import Posix

struct DemoCommand: Command {
    static let syntax = CommandSyntax(
        name: "demo", section: .run,
        options: [
            .value("--directory", "DIR", "Directory for data and configuration. Default: a temporary directory."),
            .value("--base-port", "N", "Port of the virtual address, 1024 to 65502. Default: 8080."),
            .flag("--no-traffic", "Send no sample requests."),
        ],
        summary: "Runs a three-node demo cluster on this machine.",
        details: """
            Starts three nodes and three sample backends, until ^C. With base port N, the virtual address is \
            127.0.0.100:N. The nodes' own addresses are 127.0.0.1:N+1 to N+3, their admin APIs N+11 to N+13, Raft N+21 \
            to N+23, and the backends N+31 to N+33. /api needs an API key and has a rate limit, and /shop is cached. \
            The demo sends both a few requests a second, of which some are refused on purpose.
            """,
        examples: [("gwnode demo --base-port 9000", "Use 127.0.0.100:9000 as the virtual address")])

    private static let startTimeout = Nanoseconds.seconds(15)
    private static let tickMilliseconds: Int32 = 200
    /// The interval between status polls once nothing has happened for `activePeriod`.
    private static let idlePollInterval = Nanoseconds.seconds(1)
    private static let activePeriod = Nanoseconds.seconds(3)

    private let directory: String?
    private let basePort: UInt16
    private let sendsTraffic: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let port = try arguments.number("--base-port", in: DemoPortsAndPaths.basePorts)
        basePort = port.map(UInt16.init) ?? DemoPortsAndPaths.defaultBasePort
        (directory, sendsTraffic) = (arguments.value("--directory"), !arguments.has("--no-traffic"))
    }

    func run() throws(CommandError) { try CommandError.wrap(runCluster) }

    private func runCluster() throws(DemoError) {
        let signals = try stopSignals()
        if let occupied = DemoPortsAndPaths.occupiedAddress(basePort: basePort) {
            throw DemoError("\(occupied); stop that listener or choose other ports with --base-port N")
        }
        let isTemporary = directory == nil
        let dataDirectory: String
        do throws(SystemError) {
            dataDirectory = if let directory { directory } else { try TemporaryDirectory.make("gwnode-demo") }
        } catch {
            throw DemoError("\(error); \(error.hint)")
        }
        let layout = DemoPortsAndPaths(directory: dataDirectory, basePort: basePort)
        try layout.writeFiles()
        guard let binary = executablePath() else { throw DemoError("cannot read /proc/self/exe") }

        var processes = DemoProcesses(layout: layout, binary: binary)
        defer {
            Terminal.write("stopping\n")
            processes.stopAll()
            if isTemporary { TemporaryDirectory.remove(layout.directory) }
        }
        try processes.startAll()
        guard let status = try waitUntilServing(layout, &processes, signals) else { return }
        if sendsTraffic { try DemoTraffic.start(to: layout.virtualAddress) }
        Terminal.write(DemoBanner.text(layout, processes, status, program: processes.shellCommand))

        let cluster = layout.client
        var events = DemoEventReporter()
        _ = events.lines(for: status)
        var (lastEvent, nextPoll) = (Instant.zero, Instant.zero)
        while !signals.waitForSignal(withinMilliseconds: Self.tickMilliseconds) {
            let now = Instant.now()
            let changes = processes.reapExited() + processes.restartExited(at: now)
            for line in changes { printEvent(line) }
            if !changes.isEmpty { lastEvent = now }
            let isDue = now < lastEvent + Self.activePeriod || now >= nextPoll
            guard isDue, let status = try? cluster.status(.stale) else { continue }
            let lines = events.lines(for: status)
            for line in lines { printEvent(line) }
            if !lines.isEmpty { lastEvent = now }
            nextPoll = now + Self.idlePollInterval
        }
    }

    /// Waits until all demo nodes are up, one of them holds the virtual address, and the consumers exist. Returns nil if
    /// the user interrupts the start.
    private func waitUntilServing(
        _ layout: DemoPortsAndPaths, _ processes: inout DemoProcesses, _ signals: borrowing SignalDescriptor
    ) throws(DemoError) -> StatusDocument? {
        Terminal.write("starting three nodes and three backends in \(layout.directory)\n")
        let deadline = Instant.now() + Self.startTimeout
        while Instant.now() < deadline {
            if signals.waitForSignal(withinMilliseconds: 50) { return nil }
            if let ended = processes.reapExited().first {
                throw DemoError("\(ended); its log is in \(layout.directory)")
            }
            guard let status = try? layout.client.status(.stale) else { continue }
            let isHeld = status.virtualAddresses.contains { $0.holder != nil }
            guard isHeld && status.nodes.allSatisfy(\.alive) else { continue }
            if (try? DemoTraffic.addConsumers(layout.client)) != nil { return status }
        }
        throw DemoError("the cluster did not come up within \(Self.startTimeout); see the logs in \(layout.directory)")
    }

    private func stopSignals() throws(DemoError) -> SignalDescriptor {
        do throws(SystemError) { return try SignalDescriptor([SIGINT, SIGTERM, SIGHUP]) } catch {
            throw DemoError("\(error)")
        }
    }

    private func printEvent(_ line: String) { Terminal.write("\(WallTime.now())  \(line)\n") }
}
