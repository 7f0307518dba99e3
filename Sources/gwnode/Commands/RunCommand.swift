import CLinux
import Configuration
import Control
import Glibc
import Model
import Node
import Posix
import Raft
import Synchronization
import VirtualIP

struct RunCommand: Command {
    static let syntax = CommandSyntax(
        name: "run", section: .run, operands: "[FILE]", operandCount: 0...1,
        options: [.value("--config", "FILE", "The node file.")],
        summary: "Runs a gateway node.",
        details: """
            Runs in the foreground until SIGTERM. Exits with 0 after a normal stop, 1 after an error, and 4 if the node \
            was removed from its cluster, is a clone of a running one, or was the second on which `force-new-cluster` \
            ran. \(CommandSyntax.environmentDetails)
            """,
        examples: [("gwnode run --config /etc/gwnode/node.json5", "Run a node as the systemd service does")])

    private static let signals = [SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2]

    let configPath: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let operand = arguments.operands.first
        if operand != nil, arguments.has("--config") { throw UsageError("FILE and --config cannot be used together") }
        configPath = if let operand { operand } else { try arguments.nodeFile() }
    }

    func run() throws(CommandError) {
        defer { Log.flush() }
        let code: ExitCode
        do throws(StartupError) { code = try Self.run(configPath, in: nil) } catch {
            let lines = error.description.split(separator: "\n").map(String.init)
            guard Log.isForJournal else { throw CommandError(.failure, lines: lines) }
            // Only the log gives its lines a priority.
            for line in lines { Log.error(line) }
            throw CommandError(.failure)
        }
        if code != .success { throw CommandError(code) }
    }

    /// Runs the node as the new process of an upgrade, taking over from the old process that started this one.
    static func takeOver(configPath: String) -> ExitCode {
        guard let oldProcess = UpgradePredecessorProcess() else { return .failure }
        defer { Log.flush() }
        do throws(StartupError) {
            return try run(configPath, in: oldProcess)
        } catch {
            oldProcess.send(.refused(error.description.replacing("\n", with: "; ")))
            Log.error("upgrade: this process cannot take over: \(error)")
            return .failure
        }
    }

    /// Runs the node until it stops.
    ///
    /// - Parameter oldProcess: The process to take over from, or nil for a fresh start.
    private static func run(_ path: String, in oldProcess: UpgradePredecessorProcess?) throws(StartupError) -> ExitCode
    {
        // nohup(1) sets SIGHUP to be ignored, and an ignored signal is never delivered. Restore the default so that
        // reloading still works.
        signal(SIGHUP, SIG_DFL)
        // Block the signals before any other thread starts, so that all threads inherit the mask and only this one
        // receives them.
        let signalDescriptor = try StartupError.wrap { () throws(SystemError) in try SignalDescriptor(signals) }
        ignoreSignalsOfFailedWrites()
        SlowClosingSocket.reserveLowDescriptors()
        let (configuration, seed) = try prepare(path)
        let wait: StartupWait = StartupWait(configuration)
        switch oldProcess == nil ? try CloneCheck(configuration, wait).run(stoppedBy: signalDescriptor) : .mayStart {
        case .mayStart: break
        case .stopped: return .success
        case .isClone(let original):
            Log.error(
                "not starting: this machine is a clone of node \(configuration.node.name), whose address "
                    + "\(original.address) is still in use by the machine with the MAC address \(original.mac). To "
                    + "replace that machine, switch it off first. To add this one, give it another address, delete "
                    + "\(path) and the contents of \(configuration.dataDirectory), and run `gwnode join`")
            return .removed
        }
        if oldProcess == nil, let refusal = ForcedStartCheck(configuration).refusal() {
            Log.error("not starting: \(refusal)")
            return .removed
        }
        try oldProcess?.checkVersions(configuration, path: path)
        if oldProcess?.raisesLevel == false, let refusal = PredecessorLevelCheck(configPath: path).refusal() {
            throw StartupError(refusal)
        }
        let node = try GatewayNode(configuration, path: path, seed: seed, oldProcess: oldProcess, after: wait)
        let systemd = SystemdNotifier()
        Log.info(
            "gwnode \(gwnodeVersion) node \(configuration.node.name) (\(configuration.node.id)) of cluster "
                + "\(configuration.cluster), pid \(getpid())",
            [
                .event("node-started"), .node(configuration.node.id.number), .name(configuration.node.name),
                .cluster(configuration.cluster), .version(gwnodeVersion), .pid(getpid()),
            ])
        if node.isMainProcess { systemd.notifyReady() }
        let failure = waitForStop(signalDescriptor, node, systemd, path)
        switch node.upgradeState.withLock({ $0 }) {
        case .done:
            Log.info("stopped: another process took over, and this one has finished its connections")
            return .success
        case .failed(let reason): throw StartupError("upgrade: \(reason)")
        case .none, .waiting, .excluded, .inProgress, .draining: break
        }
        systemd.notifyStopping()
        node.stop()
        guard let failure else { return .success }
        guard failure == .removed else { throw StartupError(failure.description) }
        OfflineDataDirectory.markRemoved(configuration.dataDirectory)
        Log.info(
            "stopped: this node was removed from cluster \(configuration.cluster); its data directory "
                + "\(configuration.dataDirectory) can be deleted; its id can never be used again"
                + (configuration.peers.isEmpty ? "; \(JoinCommand.rejoinAdvice)" : ""))
        return .removed
    }

    /// Reads the node file and the gateway file that seeds a new cluster, and sets up logging, crash reports, the
    /// allocator and resource limits.
    static func prepare(_ path: String) throws(StartupError) -> (NodeConfiguration, SeedConfiguration?) {
        // Fix the mmap threshold. Otherwise glibc raises it after the first large block is freed, and then retains the
        // memory of a load peak.
        clinux_set_mmap_threshold(256 << 10)
        // Trimming locks an arena, so the consensus thread must not share one with a worker.
        clinux_set_max_arenas(512)
        let configuration = try read(path)
        Log.setFormat(configuration.logFormat)
        Log.setLevel(configuration.logLevel)
        CrashHandler.installInGateway(
            version: gwnodeVersion, file: CrashFile.path(inDataDirectory: configuration.dataDirectory))
        for warning in configuration.warnings { Log.warning("config: \(path): \(warning)") }
        // The hints of errors name this user, and no thread that reports one may wait for the lookup.
        _ = ProcessUser.name(of: geteuid())
        try checkHook(configuration)
        try checkData(configuration)
        raiseOpenFileLimit()
        disableCoreDumps()
        return (configuration, try seed(of: configuration))
    }

    /// Handles signals until the node must stop. Returns the error that stopped the node, or nil after a stop signal or
    /// an upgrade.
    private static func waitForStop(
        _ signalDescriptor: borrowing SignalDescriptor, _ node: GatewayNode, _ systemd: SystemdNotifier, _ path: String
    ) -> RaftNodeError? {
        let pollInterval = min(systemd.watchdogInterval ?? .seconds(1), .seconds(1))
        while true {
            Poll.wait(for: signalDescriptor.raw, until: .now() + pollInterval)
            if let failure = node.failureReason { return failure }
            if node.isReplaced { return nil }
            LoopWatchdog.checkAll()
            if node.isMainProcess { systemd.pingWatchdog() }
            while let signal = signalDescriptor.next() {
                switch signal {
                case SIGHUP:
                    FileDeadline.enforce { reload(path) }
                    node.reloadCertificates(acceptsRegressions: true)
                case SIGUSR1: node.reopenLogs()
                case SIGUSR2: FileDeadline.enforce { node.upgrade { _ in } }
                default:
                    if !node.excludeUpgrades() {
                        // A stop signal never interrupts an in-place upgrade halfway. Only the connections that did not
                        // move to the new process are drained.
                        Log.info("stopping on signal \(signal): closing the connections that the upgrade left here")
                        node.drainRemainingConnections()
                        continue
                    }
                    Log.info("stopping on signal \(signal)", [.event("node-stopping"), .signal(signal)])
                    return nil
                }
            }
        }
    }

    /// Rereads the node file and applies the log level, the only setting that can change at run time.
    private static func reload(_ path: String) {
        do throws(StartupError) {
            let configuration = try read(path)
            Log.setLevel(configuration.logLevel)
            Log.info(
                "config: reloaded \(path); all changes except logLevel need `gwnode upgrade`",
                [.event("node-file-read"), .path(path)])
        } catch {
            Log.error("config: not reloaded: \(error)", [.event("node-file-refused"), .error("\(error)")])
        }
    }

    private static func read(_ path: String) throws(StartupError) -> NodeConfiguration {
        let bytes: [UInt8]
        do throws(CommandError) { bytes = try CommandLineFileIO.readConfiguration(path, as: .node) } catch {
            throw StartupError(error.lines.joined(separator: "\n"))
        }
        do throws(ConfigurationProblems) { return try NodeConfiguration.read(bytes, file: path) } catch {
            throw StartupError("\(error)")
        }
    }

    /// A node from `init` or `join` must not start with an empty log, because it may have voted under its ID.
    private static func checkData(_ node: NodeConfiguration) throws(StartupError) {
        if let error = OfflineDataDirectory.accessError(node.dataDirectory) {
            throw StartupError("\(error); \(error.hint)")
        }
        guard node.peers.isEmpty, !OfflineDataDirectory.hasNodeData(node.dataDirectory) else { return }
        throw StartupError(
            "\(node.dataDirectory) has no data of node \(node.node.name); delete the node file and the contents of "
                + "this directory, then run `gwnode join --replace \(node.node.name)`, or `gwnode init --from BACKUP` "
                + "if no other node is left")
    }

    /// Verifies at startup that the hooks are executable, so that the error does not wait for their first use. A node
    /// that has served before starts anyway, because their mount may be missing after a power cut.
    private static func checkHook(_ configuration: NodeConfiguration) throws(StartupError) {
        for (key, hook) in [("scalingHook", configuration.scalingHook), ("dnsHook", configuration.dnsHook)] {
            guard let hook else { continue }
            do throws(SystemError) {
                try FileDeadline.enforce { () throws(SystemError) in try requireExecutable(hook.path) }
            } catch {
                let problem = "\(key).path: \(error); \(error.hint)"
                let hasServed = LastKnownConfiguration(dataDirectory: configuration.dataDirectory).exists
                guard hasServed || error.isUnresponsive else { throw StartupError(problem) }
                Log.warning("config: \(problem)")
            }
        }
    }

    /// Loads the gateway file that seeds the cluster's first configuration. An unusable file is fatal for a new node,
    /// but only a warning for a node that has served before and no longer needs it.
    private static func seed(of configuration: NodeConfiguration) throws(StartupError) -> SeedConfiguration? {
        guard let path = configuration.gatewayFile else { return nil }
        let load = { () throws(SeedConfiguration.LoadError) in try SeedConfiguration(path: path, for: configuration) }
        let hasServed = LastKnownConfiguration(dataDirectory: configuration.dataDirectory).exists
        do throws(SeedConfiguration.LoadError) {
            return try hasServed ? FileDeadline.enforce(load) : load()
        } catch {
            guard hasServed else { throw StartupError("\(error)") }
            Log.warning("config: cannot use gatewayFile: \(error)")
            return nil
        }
    }
}
