import CLinux
import Glibc
import Model
import Posix
import Proxy
import Testing
import VirtualIP

/// Wraps any engine for tests and turns its completions into comparable values.
final class EngineHarness {
    static let engines: [IOEngineKind] = [.epoll, .ioUring]

    enum ObservedEvent: Equatable {
        case accepted(ListenerID), acceptFinished(ListenerID)
        case connected(ConnectionSlot), received(ConnectionSlot, String), receivedEnd(ConnectionSlot), sent(
            ConnectionSlot), reset(ConnectionSlot), spliced(ConnectionSlot)
        case peerClosed(ConnectionSlot), reuseFailed(ConnectionSlot)
        case closed(ConnectionSlot), detached(ConnectionSlot), woken
        case failed(ConnectionSlot, Int32)
    }

    private(set) var events: [ObservedEvent] = []
    private(set) var lastAcceptedDescriptor: Int32?
    private var engine: any Engine & ~Copyable
    private let wake: WakeEvent

    private init<E: Engine & ~Copyable>(_: E.Type) throws {
        // Ignore SIGPIPE as a worker does, because not every way of sending can suppress the signal.
        ignoreSignalsOfFailedWrites()
        let wake = try WakeEvent()
        engine = try E(capacity: 8, clients: 4, wake: wake.raw, memory: WorkerMemoryLimits())
        self.wake = wake
    }

    static func make(_ engine: IOEngineKind) throws -> EngineHarness {
        try engine.skipIfUnavailable()
        switch engine {
        case .ioUring:
            let harness = try EngineHarness(IOUringEngine.self)
            // Leak the engine on purpose: destroying an io_uring interrupts a blocking call on the thread that created
            // it, which by then would be running another test.
            return Unmanaged.passRetained(harness).takeUnretainedValue()
        case .epoll, .auto: return try EngineHarness(EpollEngine.self)
        }
    }

    func accept(on listener: ListenerID, descriptor: Int32) throws {
        try engine.accept(on: listener, descriptor: descriptor)
    }
    func pauseAccepting(on listener: ListenerID) { engine.pauseAccepting(on: listener) }
    func finishAccepting(on listener: ListenerID) { engine.finishAccepting(on: listener) }
    func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws { try engine.adopt(descriptor, as: slot) }
    func connect(_ slot: ConnectionSlot, to address: SocketAddress) throws {
        try engine.connect(slot, to: .tcp(address), from: nil)
    }
    func receive(_ slot: ConnectionSlot, limit: Int) { engine.receive(slot, limit: limit) }
    func receiveMore(_ slot: ConnectionSlot) { engine.receiveMore(slot) }
    func watchForPeerClose(_ slot: ConnectionSlot) { engine.watchForPeerClose(slot) }
    func markReused(_ slot: ConnectionSlot) { engine.markReused(slot) }
    func unread(_ text: String, _ slot: ConnectionSlot) {
        var text = text
        text.withUTF8 { engine.unread(slot, UnsafeRawBufferPointer($0)) }
    }
    func send(_ bytes: [UInt8], _ slot: ConnectionSlot) -> SendOutcome {
        bytes.withUnsafeBytes { engine.send(slot, $0) }
    }
    func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        engine.splice(source, to: target, count: count)
    }
    func flushSends(_ slot: ConnectionSlot) { engine.flushSends(slot) }
    func isSending(_ slot: ConnectionSlot) -> Bool { engine.isSending(slot) }
    func finishSending(_ slot: ConnectionSlot) { engine.finishSending(slot) }
    func close(_ slot: ConnectionSlot, _ mode: CloseMode) { engine.close(slot, mode) }
    func detach(_ slot: ConnectionSlot) { engine.detach(slot) }
    func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket { engine.takeDetached(slot) }
    func descriptor(_ slot: ConnectionSlot) -> Int32 { engine.socket(of: slot) }
    func trim() { engine.trim() }

    func isDone(_ outcome: SendOutcome) -> Bool {
        switch outcome {
        case .done: true
        case .pending, .failed: false
        }
    }

    func adoptPair(as slot: ConnectionSlot) throws -> SocketPairPeer {
        var ends: [Int32] = [0, 0]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0)
        _ = fcntl(ends[0], F_SETFL, O_NONBLOCK)
        try adopt(ends[0], as: slot)
        return SocketPairPeer(ends[1])
    }

    /// Returns the next completion, or nil if none arrives within twenty seconds.
    func waitForEvent() throws -> ObservedEvent? {
        let deadline = Instant.now() + .seconds(20)
        while Instant.now() < deadline {
            if let completion = nextEvent() { return completion }
            try wait(until: deadline)
        }
        return nil
    }

    /// Returns the next completion that is available without blocking.
    func poll() throws -> ObservedEvent? {
        try wait(until: .zero)
        return nextEvent()
    }

    func drain() throws { while try poll() != nil {} }

    private func wait(until deadline: Instant) throws {
        try engine.wait(until: deadline, now: .now())
    }

    private func nextEvent() -> ObservedEvent? {
        guard let completion = engine.next() else { return nil }
        events.append(makeEvent(completion))
        return events.last
    }

    private func makeEvent(_ completion: IOCompletion) -> ObservedEvent {
        switch completion {
        case .accepted(let listener, let descriptor, _):
            lastAcceptedDescriptor = descriptor
            return .accepted(listener)
        case .acceptFailed(let listener, let code): return .failed(ConnectionSlot(UInt32(listener.value)), code)
        case .acceptFinished(let listener): return .acceptFinished(listener)
        case .connected(let slot): return .connected(slot)
        case .received(let slot, let bytes): return .received(slot, String(decoding: bytes, as: UTF8.self))
        case .receivedEOF(let slot): return .receivedEnd(slot)
        case .sent(let slot): return .sent(slot)
        case .reset(let slot): return .reset(slot)
        case .peerClosed(let slot): return .peerClosed(slot)
        case .reuseFailed(let slot): return .reuseFailed(slot)
        case .spliced(let slot), .relayed(let slot, _): return .spliced(slot)
        case .closed(let slot): return .closed(slot)
        case .detached(let slot): return .detached(slot)
        case .woken: return .woken
        case .streamOpened, .http2Finished: preconditionFailure("an I/O engine reports no HTTP/2 events")
        case .connectFailed(let slot, let code), .receiveFailed(let slot, let code), .sendFailed(let slot, let code):
            return .failed(slot, code)
        }
    }
}

/// These wrappers are `mutating` because Swift 6.3 cannot call a non-mutating method on a noncopyable existential.
extension Engine where Self: ~Copyable {
    fileprivate mutating func isSending(_ slot: ConnectionSlot) -> Bool { unsentBytes(slot) > 0 }
    fileprivate mutating func socket(of slot: ConnectionSlot) -> Int32 { descriptor(slot) }
}

/// The test's end of a socket pair whose other end belongs to an engine.
final class SocketPairPeer: Sendable {
    private let descriptor: Int32

    init(_ descriptor: Int32) { self.descriptor = descriptor }

    deinit { Glibc.close(descriptor) }

    func write(_ text: String) {
        let bytes = Array(text.utf8)
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress!, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count < 0 { return }
            sent += count
        }
    }

    /// Sends as much as the kernel accepts without blocking.
    func fillSendBuffer() {
        let bytes = [UInt8](repeating: 0x78, count: 1 << 14)
        while Glibc.send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT)) > 0 {}
    }

    func shutdownWrite() { shutdown(descriptor, Int32(SHUT_WR)) }

    /// Reads `count` bytes, calling `whileWaiting` whenever no input is available.
    func readBytes(_ count: Int, _ whileWaiting: () -> Void) -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        var all: [UInt8] = []
        let deadline = Instant.now() + .seconds(20)
        while all.count < count && Instant.now() < deadline {
            let received = recv(descriptor, &buffer, min(buffer.count, count - all.count), Int32(MSG_DONTWAIT))
            if received == 0 { break }
            if received > 0 { all += buffer[..<received] } else { whileWaiting() }
        }
        return all
    }

    func readAndCount(_ count: Int, _ whileWaiting: () -> Void) -> Int { readBytes(count, whileWaiting).count }

    func readToEnd(_ whileWaiting: () -> Void) -> String {
        String(decoding: readBytes(.max, whileWaiting), as: UTF8.self)
    }
}
