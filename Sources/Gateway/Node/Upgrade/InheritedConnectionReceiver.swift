import Control
import Glibc
import Posix
import Proxy
import Synchronization
import VirtualIP

/// Adopts the connections that replaced processes hand over as they become idle. Each of them sends on the channel of
/// its own upgrade, so the node's current process reads the channels of all that still run.
final class InheritedConnectionReceiver: Sendable {
    private let workers: WorkerPool
    private let dataPlane: DataPlaneState
    private let channels: Lock<[DescriptorChannel]> = Lock([])

    init(_ workers: WorkerPool, _ dataPlane: DataPlaneState) {
        self.workers = workers
        self.dataPlane = dataPlane
    }

    func add(_ channel: DescriptorChannel) { channels.withLock { $0.append(channel) } }

    /// Waits for a message, and adopts what it passes. Returns false once no channel is left.
    func receive(until deadline: Instant) -> Bool {
        let awaited: [DescriptorChannel] = channels.withLock { $0 }
        if awaited.isEmpty { return false }
        withExtendedLifetime(awaited) { _ = Poll.wait(forInput: awaited.map(\.raw), until: deadline) }
        channels.withLock { $0 = $0.flatMap(receiveMessage) }
        return true
    }

    /// Stops receiving. This must precede the workers' drain, because a worker that has exited would leave a connection
    /// open without reading it.
    func takeChannels() -> [DescriptorChannel] {
        channels.withLock { channels in
            defer { channels = [] }
            for channel in channels { record(nil, from: channel) }
            return channels
        }
    }

    /// Returns the channels that take this one's place: none if it has closed, and two if it has passed another.
    private func receiveMessage(on channel: DescriptorChannel) -> [DescriptorChannel] {
        switch channel.receive(until: .zero) {
        case .timedOut: return [channel]
        case .closed:
            record(nil, from: channel)
            return []
        case .datagram(let bytes, let descriptors):
            let message: UpgradeMessage? = try? UpgradeMessage(decoding: bytes)
            if message == .connectionChannel, descriptors.count == 1 {
                return [channel, DescriptorChannel(owning: descriptors[0])]
            }
            if case .remainingLoad(let load)? = message { record(load, from: channel) }
            if case .admissions(let admissions)? = message { judge(admissions, for: channel) }
            adopt(descriptors, describedBy: message)
            return [channel]
        }
    }

    /// Never waits, because the replaced process asks again if it gets no answer.
    private func judge(_ admissions: [[UInt8]], for channel: DescriptorChannel) {
        let (ended, version) = workers.admissions.judge(admissions)
        _ = channel.send(UpgradeMessage.endedAdmissions(ended, rulesVersion: version).encoded(), timeout: .zero)
    }

    private func record(_ load: RemainingLoad?, from channel: DescriptorChannel) {
        let bytes: Int = dataPlane.remainingLoads.withLock { loads in
            loads[channel.raw] = load
            return loads.values.reduce(0) { $0 + $1.memoryBytes }
        }
        workers.overload.setMemoryOfReplacedProcesses(bytes)
    }

    private func adopt(_ descriptors: [Int32], describedBy message: UpgradeMessage?) {
        let rest: [Int32] = Array(descriptors.dropFirst())
        switch (message, descriptors.first) {
        case (.connections(let unread)?, _) where unread.count == descriptors.count:
            adopt(zip(descriptors, unread).map(DetachedSocket.init(descriptor:unread:)))
        case (.tlsConnections?, let file?): adopt(DetachedSocket.decode(file: FileDescriptor(owning: file), rest))
        case (.tunnels?, let file?):
            workers.adoptTunnels(MigratedTunnel.decode(file: FileDescriptor(owning: file), rest))
        case (.cutoffChannel?, let raw?) where rest.isEmpty: dataPlane.addReplacedProcess(.init(owning: raw))
        default: for descriptor in descriptors { close(descriptor) }
        }
    }

    private func adopt(_ sockets: [DetachedSocket]) {
        workers.adoptConnections(sockets.compactMap(MigratedConnection.init(owning:)))
    }
}
