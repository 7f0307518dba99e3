import CLinux
import Glibc
import Posix
import Raft

/// A message from a gateway process to the other nodes on its machine, over an abstract Unix socket.
private enum LoopbackPeerMessage: UInt8 {
    /// Passes an eventfd that the sender signals if it ends without its lease ending, as in an upgrade.
    case greeting = 1
    /// Names a term in which the sender has led while no earlier lease could be valid.
    case leading = 2
    /// Names an endpoint and passes its listening sockets.
    case listening = 3
}

/// The socket on which a gateway process accepts the nodes that watch it. Its name derives from the process's notice
/// key, so it is bound before any other process can know it.
enum LoopbackPeerListener {
    static func open(key: ReleaseNoticeSigningKey) throws(SystemError) -> FileDescriptor {
        let socket = try VirtualIPGuardChannel.openSocket()
        guard Self.address(key).withSockaddr({ bind(socket.raw, $0, $1) }) == 0, listen(socket.raw, 64) == 0 else {
            throw SystemError("listen for the other nodes on this machine")
        }
        return socket
    }

    /// Returns the next trusted watcher, or nil if none is waiting.
    static func accept(on listener: Int32) -> LoopbackWatcher? {
        while case let raw = clinux_accept(listener, nil, nil), raw >= 0 {
            let channel = VirtualIPGuardChannel(owning: raw)
            if Self.trustedPID(of: raw) != nil { return LoopbackWatcher(channel: channel) }
        }
        return nil
    }

    fileprivate static func address(_ key: ReleaseNoticeSigningKey) -> AbstractUnixAddress {
        AbstractUnixAddress("gwnode-loopback-\(key.sign([]))")
    }

    /// Returns the PID of the process at the other end, unless it has another user or PID namespace.
    fileprivate static func trustedPID(of raw: Int32) -> pid_t? {
        let pid = clinux_peer_pid(raw)
        return pid > 0 && clinux_peer_uid(raw) == geteuid() ? pid : nil
    }
}

/// Another node that watches this process. Closing the connection tells it that this process has ended.
struct LoopbackWatcher {
    let channel: VirtualIPGuardChannel
    private var isGreeted = false
    private var sentTerm: Term?
    private var sentSockets: Set<UInt> = []

    fileprivate init(channel: VirtualIPGuardChannel) { self.channel = channel }

    var isGone: Bool { if case .closed = channel.receive() { true } else { false } }

    /// Sends what the watcher does not know yet. What does not fit into the socket's buffer waits for the next call.
    mutating func update(retirement: Int32, term: Term?, sockets: [SharedListeningSockets]) {
        isGreeted = isGreeted || send(.greeting, passing: [retirement]) { _ in }
        guard isGreeted else { return }
        if let term, term != sentTerm, send(.leading, passing: [], { $0.write(term.number) }) { sentTerm = term }
        let known = sentSockets
        sentSockets = Set(
            sockets.filter { shared in
                known.contains(shared.identity)
                    || send(.listening, passing: shared.descriptors) { $0.write(shared.endpoint) }
            }.map(\.identity))
    }

    private func send(_ kind: LoopbackPeerMessage, passing descriptors: [Int32], _ fill: (inout BinaryWriter) -> Void)
        -> Bool
    {
        var writer = BinaryWriter()
        writer.write(kind.rawValue)
        fill(&writer)
        return channel.send(writer.bytes, passing: descriptors)
    }
}

/// Another node's gateway process on this machine, which this process watches.
final class WatchedLoopbackPeer {
    enum Event {
        case listening(SharedListeningSockets)
        /// The process is dead, and so is the lease that it had in this term, if any.
        case died(leading: Term?)
        /// The process has stopped in an orderly way or was upgraded, so its lease may live on.
        case retired
    }

    let channel: VirtualIPGuardChannel
    let pid: pid_t
    private var retirement: FileDescriptor?
    private var term: Term?

    init?(key: ReleaseNoticeSigningKey) {
        guard let socket = try? VirtualIPGuardChannel.openSocket(),
            LoopbackPeerListener.address(key).withSockaddr({ connect(socket.raw, $0, $1) }) == 0,
            let pid = LoopbackPeerListener.trustedPID(of: socket.raw)
        else { return nil }
        self.pid = pid
        channel = VirtualIPGuardChannel(owning: socket.take())
    }

    func nextEvent() -> Event? {
        while true {
            switch channel.receive() {
            case .wouldBlock: return nil
            case .closed:
                guard let retirement = retirement?.raw else { return .retired }
                return Poll.wait(for: retirement, until: .zero).isEmpty ? .died(leading: term) : .retired
            case .datagram(let bytes, let descriptors):
                if let sockets = handle(bytes, descriptors) { return .listening(sockets) }
            }
        }
    }

    private func handle(_ bytes: [UInt8], _ descriptors: [Int32]) -> SharedListeningSockets? {
        var reader = BinaryReader(bytes)
        switch (try? reader.read(UInt8.self)).flatMap(LoopbackPeerMessage.init) {
        case .greeting where descriptors.count == 1:
            retirement = FileDescriptor(owning: descriptors[0])
            return nil
        case .leading: term = (try? reader.read(UInt64.self)).map { Term($0) }
        case .listening:
            if let endpoint = try? SocketAddress(from: &reader) {
                return SharedListeningSockets(endpoint, owning: descriptors)
            }
        case .greeting, nil: break
        }
        for descriptor in descriptors { close(descriptor) }
        return nil
    }
}
