import Glibc
import HTTP
import Posix
import TLS
import VirtualIPConnections

/// The listening sockets of one worker.
struct WorkerListeners {
    private var descriptors = [Int32](repeating: -1, count: ListenerID.maximum)
    private var isPaused = [Bool](repeating: false, count: ListenerID.maximum)
    private var settings = [ListenerSettings](repeating: .plain, count: ListenerID.maximum)
    private var ports = [UInt16](repeating: 0, count: ListenerID.maximum)
    private var byPort: [UInt16: [(listener: ListenerID, address: IPAddress)]] = [:]
    /// The settings of all configured listeners, including those without a socket on this node.
    private var configured: [ListenerSettings] = []
    private var renames: ListenerRenames = ListenerRenames()
    /// The listeners with client certificates that were removed last. No revocation would reach their connections.
    private(set) var retired: [UInt64] = []
    /// The time at which listeners that were paused after a failed accept resume accepting.
    private(set) var resumeAt = Instant.distantFuture

    var all: [ListenerID] { descriptors.indices.filter { descriptors[$0] >= 0 }.map(ListenerID.init) }

    func contains(_ listener: ListenerID) -> Bool { descriptors[listener.value] >= 0 }

    /// Returns the listener that would have accepted a connection to `local`, which has migrated here.
    func listener(for local: SocketAddress) -> ListenerID? {
        let candidates = byPort[local.port] ?? []
        let match =
            candidates.first { $0.address == local.ip } ?? candidates.first { !settings($0.listener).hasOwnAddresses }
        return match?.listener
    }

    /// Returns the listener on which a migrated tunnel continues, and its forwarding unless the tunnel is a WebSocket. If
    /// the port has changed since the tunnel began, that is one that forwards to the same upstream.
    func listener(
        for tunnel: MigratedTunnel, to target: Int32?, among compiled: UnsafeBufferPointer<CompiledTCPListener>
    )
        -> (ListenerID, CompiledTCPListener?)?
    {
        let onPort: ListenerID? = listener(for: tunnel.client.local)
        for candidate in onPort.map({ [$0] }) ?? all {
            let settings: ListenerSettings = settings(candidate)
            let forwarding: CompiledTCPListener? = compiled.first { $0.nameHash == settings.nameHash }
            guard (settings.tlsServer == nil) == (tunnel.client.socket.tls == nil),
                settings.forwardsTCP == tunnel.origin.isTCP, settings.forwardsTCP == (forwarding != nil)
            else { continue }
            if candidate == onPort { return (candidate, forwarding) }
            if case .target(let index)? = forwarding?.destination, index == target { return (candidate, forwarding) }
        }
        return nil
    }

    mutating func add(_ listener: ListenerID, descriptor: Int32) {
        descriptors[listener.value] = descriptor
        guard let local = Socket.localAddress(of: descriptor) else { return }
        ports[listener.value] = local.port
        byPort[local.port, default: []].append((listener, local.ip))
    }

    mutating func setSettings(_ listener: ListenerID, _ settings: ListenerSettings) {
        self.settings[listener.value] = settings
    }

    mutating func replaceSettings(_ listener: ListenerID, _ settings: ListenerSettings) {
        renames.record(listener, from: self.settings(listener).nameHash, to: settings.nameHash)
        setSettings(listener, settings)
    }

    func isConfigured(_ name: UInt64) -> Bool { name == 0 || configured.contains { $0.nameHash == name } }

    /// Returns the renames since the last call.
    mutating func configure(_ all: [ListenerSettings]) -> ListenerRenames {
        let names: Set<UInt64> = Set(all.map(\.nameHash))
        let renamed: ListenerRenames = renames
        let removed: [UInt64] = configured.filter { $0.tlsServer?.clientPolicy != nil }.map(\.nameHash).filter { name in
            !names.contains(name) && !renamed.contains(name)
        }
        retired = removed.isEmpty ? retired.filter { !names.contains($0) } : removed
        (configured, renames) = (all, ListenerRenames())
        return renamed
    }

    /// Returns a listener's settings. They remain available to connections that outlive the listener.
    func settings(_ listener: ListenerID) -> ListenerSettings { settings[listener.value] }

    /// Returns the current settings of a connection's listener, even if its socket is closed or its ID has been reused.
    @inline(__always)
    func settings(of client: UnsafeMutablePointer<ClientConnection>) -> ListenerSettings {
        let (listener, nameHash) = (client.pointee.listener, client.pointee.listenerNameHash)
        let ofSocket: ListenerSettings = settings(listener)
        if ofSocket.nameHash == nameHash, contains(listener) || nameHash == 0 { return ofSocket }
        return configured.first { $0.nameHash == nameHash } ?? ofSocket
    }

    @inline(__always)
    func redirect(of client: UnsafeMutablePointer<ClientConnection>, _ parsed: ParsedRequest) -> ListenerRedirect {
        guard client.pointee.redirectPort != 0 else { return .none }
        let current: ListenerSettings = settings(of: client)
        // The last request on a removed listener must not escape its redirect.
        guard current.nameHash == client.pointee.listenerNameHash else {
            return ListenerRedirect(port: client.pointee.redirectPort)
        }
        return current.redirect(for: parsed.bytes.bytes(in: parsed.head.host))
    }

    mutating func close(_ listener: ListenerID) {
        guard contains(listener) else { return }
        byPort[ports[listener.value]]?.removeAll { $0.listener == listener }
        _ = Glibc.close(descriptors[listener.value])
        descriptors[listener.value] = -1
        isPaused[listener.value] = false
    }

    func closeAll() {
        for descriptor in descriptors where descriptor >= 0 { _ = Glibc.close(descriptor) }
    }

    mutating func pause(_ listener: ListenerID, until instant: Instant) {
        isPaused[listener.value] = true
        resumeAt = min(resumeAt, instant)
    }

    /// Returns the paused listeners and marks them as running, once `resumeAt` has passed.
    mutating func takeResumable(now: Instant) -> [ListenerID] {
        guard resumeAt <= now else { return [] }
        resumeAt = .distantFuture
        let paused = isPaused.indices.filter { isPaused[$0] }.map(ListenerID.init)
        for listener in paused { isPaused[listener.value] = false }
        return paused
    }
}
