import Admin
import Glibc
import Node
import Posix

/// Implements `gwnode demo`, which runs a three-node cluster with sample backends on this machine.
enum DemoCommand {
    private static let startTimeout = Nanoseconds.seconds(15)
    private static let tickMilliseconds: Int32 = 200
    /// The interval between status polls once nothing has happened for `activePeriod`.
    private static let idlePollInterval = Nanoseconds.seconds(1)
    private static let activePeriod = Nanoseconds.seconds(3)

    /// Starts the demo cluster and runs it until the user presses ^C.
    static func start(directory: String?, basePort: UInt16, sendsTraffic: Bool) throws(CommandError) -> ExitCode {
        do throws(DemoError) {
            try run(directory: directory, basePort: basePort, sendsTraffic: sendsTraffic)
            return .success
        } catch {
            throw CommandError(.failure, error.description)
        }
    }

    private static func run(directory: String?, basePort: UInt16, sendsTraffic: Bool) throws(DemoError) {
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
        while !signals.waitForSignal(withinMilliseconds: tickMilliseconds) {
            let now = Instant.now()
            let changes = processes.reapExited() + processes.restartExited(at: now)
            for line in changes { printEvent(line) }
            if !changes.isEmpty { lastEvent = now }
            let isDue = now < lastEvent + activePeriod || now >= nextPoll
            guard isDue, let status = try? cluster.status(.stale) else { continue }
            let lines = events.lines(for: status)
            for line in lines { printEvent(line) }
            if !lines.isEmpty { lastEvent = now }
            nextPoll = now + idlePollInterval
        }
    }

    /// Waits until all demo nodes are up, one of them holds the virtual address, and the consumers exist. Returns nil if
    /// the user interrupts the start.
    private static func waitUntilServing(
        _ layout: DemoPortsAndPaths, _ processes: inout DemoProcesses, _ signals: borrowing SignalDescriptor
    ) throws(DemoError) -> StatusDocument? {
        Terminal.write("starting three nodes and three backends in \(layout.directory)\n")
        let deadline = Instant.now() + startTimeout
        while Instant.now() < deadline {
            if signals.waitForSignal(withinMilliseconds: 50) { return nil }
            if let ended = processes.reapExited().first {
                throw DemoError("\(ended); its log is in \(layout.directory)")
            }
            guard let status = try? layout.client.status(.stale) else { continue }
            let isHeld = status.virtualAddresses.contains { $0.holder != nil }
            guard isHeld && status.nodes.allSatisfy(\.alive) else { continue }
            // A new cluster refuses an import until its nodes have agreed on their feature level.
            if (try? DemoTraffic.addConsumers(layout.client)) != nil { return status }
        }
        throw DemoError("the cluster did not come up within \(startTimeout); see the logs in \(layout.directory)")
    }

    private static func stopSignals() throws(DemoError) -> SignalDescriptor {
        do throws(SystemError) { return try SignalDescriptor([SIGINT, SIGTERM, SIGHUP]) } catch {
            throw DemoError("\(error)")
        }
    }

    private static func printEvent(_ line: String) { Terminal.write("\(WallTime.now())  \(line)\n") }
}
