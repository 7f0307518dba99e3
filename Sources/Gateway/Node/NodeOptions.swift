import Configuration
import Control
import Glibc
import HTTP
import Model
import Posix
import Proxy
import Raft
import Synchronization
import TLS
import VirtualIP

extension DataPlaneOptions {
    init(
        _ configuration: NodeConfiguration, _ migrationSetup: ConnectionMigrationSetup, _ limiter: RateLimiter,
        previousWorkers: Int
    ) throws(StartupError) {
        let machine: MachineResources = .current
        // An upgrade in place cannot reduce the workers, even if the previous version ignored the CPU quota.
        let quota: Int = machine.processorQuota.map { max(Int($0.rounded(.up)), previousWorkers) } ?? .max
        let workers = configuration.workers ?? min(processorCount(), quota, 256)
        let budget: MemoryBudget = MemoryBudget(configuration.limits, machineBytes: machine.memoryBytes)
        if let available = machine.memoryBytes, budget.bytes > available {
            Log.warning(
                "limits: limits.memory exceeds the \(available >> 20) MiB that this process may use, so the kernel may "
                    + "kill the node before it sheds load; lower or remove the key")
        }
        let limits = configuration.limits.fitting(openFileLimit(), workers: workers)
        if limits != configuration.limits {
            Log.warning(
                "limits: the limit of \(openFileLimit()) open files allows \(limits.connections) client connections and "
                    + "\(limits.backendConnections) backend connections; to allow more, raise it (LimitNOFILE= in the systemd unit, "
                    + "`ulimit -Hn`)")
        }
        self.init(
            workers: workers, limits: ConnectionLimits(limits),
            timings: DataPlaneTimings(amongNodesWith: RaftTiming(configuration.timing)),
            memory: budget.limitsPerWorker(among: workers),
            engine: configuration.engine,
            accessLog: configuration.accessLog, descriptorStore: migrationSetup.descriptorStore,
            connectionPublisher: migrationSetup.sharing,
            limiter: limiter, cache: ResponseCache(memoryLimit: budget.cacheBytes))
        self.budget = budget
        bufferStorage = BufferStorage(
            configuration.buffering, maxFiles: limits.bufferFiles(among: openFileLimit(), workers: workers),
            budget: budget)
        var fileLimits: FileStore.Limits = FileStore.Limits()
        fileLimits.memoryBytes = budget.fileBytes
        files = FileStore(configuration.fileRootPolicy, limits: fileLimits, disk: disk)
    }
}

extension RaftNodeOptions {
    init(_ configuration: NodeConfiguration, lastKnownHosts: [String: [IPAddress]]) throws(StartupError) {
        guard let localPeer = configuration.localPeer else { throw StartupError("peers does not list this node") }
        guard let listen = localPeer.raft.numericAddress ?? SocketAddress("0.0.0.0:\(localPeer.raft.port)") else {
            throw StartupError("\(localPeer.raft) is not an IP address that this node can listen on")
        }
        self.init(
            cluster: configuration.cluster, id: configuration.node.id, listen: listen,
            dataDirectory: configuration.dataDirectory,
            initialMembership: Membership(voters: configuration.join ? [] : configuration.peers.map(\.id)),
            peers: configuration.peers.filter { $0.id != localPeer.id }.map {
                PeerAddress(id: $0.id, address: $0.raft.description)
            })
        // Peers connect as soon as the port is open, and wait a second if they are refused.
        let listed = Set(configuration.peers.map(\.id))
        peers += LastKnownMembers(dataDirectory: dataDirectory).load().filter { !listed.contains($0.id) }
        for (index, peer) in peers.enumerated() {
            guard let name = HostPort(parsing: peer.address), let addresses = lastKnownHosts[name.host] else {
                continue
            }
            peers[index].lastKnown = addresses.map { SocketAddress(ip: $0, port: name.port) }
        }
        try secure(as: configuration)
        timing = RaftTiming(configuration.timing)
        adaptsLease = configuration.adaptsLease
        previousLeaseWaitTime =
            LastTimingFile(dataDirectory: dataDirectory).load().map { RaftTiming($0).leaseWaitTime } ?? .zero
        standing = DataStanding.Record(
            newerPeers: RollbackFile(dataDirectory: dataDirectory).load()?.newerPeers,
            divergedThrough: DivergenceFile(dataDirectory: dataDirectory).end)
    }
}

extension RaftTiming {
    init(_ profile: FailoverTimingProfile) {
        switch profile {
        case .fast: self = .fast
        case .lan: self = .lan
        case .calm: self = .calm
        case .cautious: self = .cautious
        case .wan: self = .wan
        }
    }
}
