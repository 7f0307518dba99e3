import HTTP
import Model
import Synchronization
import TLS
import VirtualIPConnections
import VirtualIPModel

/// The counters of one worker. Only its thread writes to them; any thread may read them.
struct WorkerCounters: ~Copyable {
    let requests = Atomic<UInt64>(0)
    private let statusCodes = StatusCodeCounters()
    let failureReasons = EnumCounters<RequestFailureReason>()
    let tallies = WorkerTallies()
    let retries = Atomic<UInt64>(0)
    let truncatedResponses = Atomic<UInt64>(0)
    let bytesReceived = Atomic<UInt64>(0)
    let bytesSent = Atomic<UInt64>(0)
    let connectionsAccepted = Atomic<UInt64>(0)
    let connectionsRefused = Atomic<UInt64>(0)
    /// The errno with which the kernel last refused a socket or a port, or zero once that has been reported.
    let shortage: Atomic<Int32> = Atomic(0)
    let backendConnects = Atomic<UInt64>(0)
    let activeRequests = Atomic<Int>(0)
    let clientConnections = Atomic<Int>(0)
    let backendConnections = Atomic<Int>(0)
    let backendStreams = Atomic<Int>(0)
    /// The number of idle client connections whose descriptors the guard process holds, so that it could migrate them
    /// to another node if this process were killed now.
    let guardedConnections = Atomic<Int>(0)
    let handshakes = TLSHandshakeCounters()
    let proxyHeaders = ProxyHeaderCounters()
    let http2Requests = Atomic<UInt64>(0)
    let http2Connections = Atomic<Int>(0)
    let floods = EnumCounters<HTTP2FloodKind>()
    let compressionInputBytes = Atomic<UInt64>(0)
    let compressionOutputBytes = Atomic<UInt64>(0)
    let compressionsSkipped = Atomic<UInt64>(0)
    let cacheHits = Atomic<UInt64>(0)
    let cacheMisses = Atomic<UInt64>(0)
    let cachePasses = Atomic<UInt64>(0)
    let cacheRevalidations = Atomic<UInt64>(0)
    let peerFetchesSucceeded = Atomic<UInt64>(0)
    let peerFetchesFailed = Atomic<UInt64>(0)
    let responseBuffersFilled = Atomic<UInt64>(0)
    let mirrorsSkipped = Atomic<UInt64>(0)
    let shed: EnumCounters<ShedReason> = EnumCounters()

    func add(to total: inout ProxyStatistics) {
        for reason in ShedReason.allCases {
            total.overload.shed[reason, default: 0] += shed[reason].pointee.load(ordering: .relaxed)
        }
        total.requests += requests.load(ordering: .relaxed)
        statusCodes.add(to: &total)
        for reason in RequestFailureReason.allCases {
            total.failureReasons[reason.rawValue] += failureReasons[reason].pointee.load(ordering: .relaxed)
        }
        total.retries += retries.load(ordering: .relaxed)
        total.truncatedResponses += truncatedResponses.load(ordering: .relaxed)
        total.bytesReceived += bytesReceived.load(ordering: .relaxed)
        total.bytesSent += bytesSent.load(ordering: .relaxed)
        total.connectionsAccepted += connectionsAccepted.load(ordering: .relaxed)
        total.connectionsRefused += connectionsRefused.load(ordering: .relaxed)
        total.backendConnects += backendConnects.load(ordering: .relaxed)
        total.handshakes += handshakes.full.load(ordering: .relaxed)
        total.resumedHandshakes += handshakes.resumed.load(ordering: .relaxed)
        total.backendHandshakes += handshakes.backendFull.load(ordering: .relaxed)
        total.resumedBackendHandshakes += handshakes.backendResumed.load(ordering: .relaxed)
        total.failedBackendHandshakes += handshakes.backendFailed.load(ordering: .relaxed)
        for error in InboundTLSFailure.allCases {
            total.failedHandshakes[error, default: 0] += handshakes.failed[error].pointee.load(ordering: .relaxed)
        }
        total.proxyHeaders += proxyHeaders.accepted.load(ordering: .relaxed)
        for error in ProxyHeaderError.allCases {
            total.refusedProxyHeaders[error, default: 0] += proxyHeaders.refused[error].pointee.load(
                ordering: .relaxed)
        }
        total.http2Requests += http2Requests.load(ordering: .relaxed)
        total.http2Connections += http2Connections.load(ordering: .relaxed)
        for kind in HTTP2FloodKind.allCases {
            total.floods[kind, default: 0] += floods[kind].pointee.load(ordering: .relaxed)
        }
        total.compressionInputBytes += compressionInputBytes.load(ordering: .relaxed)
        total.compressionOutputBytes += compressionOutputBytes.load(ordering: .relaxed)
        total.compressionsSkipped += compressionsSkipped.load(ordering: .relaxed)
        total.cacheHits += cacheHits.load(ordering: .relaxed)
        total.cacheMisses += cacheMisses.load(ordering: .relaxed)
        total.cachePasses += cachePasses.load(ordering: .relaxed)
        total.cacheRevalidations += cacheRevalidations.load(ordering: .relaxed)
        total.peerFetchesSucceeded += peerFetchesSucceeded.load(ordering: .relaxed)
        total.peerFetchesFailed += peerFetchesFailed.load(ordering: .relaxed)
        total.responseBuffersFilled += responseBuffersFilled.load(ordering: .relaxed)
        total.mirrorsSkipped += mirrorsSkipped.load(ordering: .relaxed)
        total.activeRequests += activeRequests.load(ordering: .relaxed)
        total.clientConnections += clientConnections.load(ordering: .relaxed)
        total.backendConnections += backendConnections.load(ordering: .relaxed)
        total.backendStreams += backendStreams.load(ordering: .relaxed)
        add(to: &total.moved)
    }

    func add(to moved: inout MigratedConnectionCounts) {
        moved.guarded += UInt64(max(guardedConnections.load(ordering: .relaxed), 0))
    }

    var openSockets: Int { clientConnections.load(ordering: .relaxed) + backendConnections.load(ordering: .relaxed) }

    @inline(__always)
    func countResponse(status: UInt16) { statusCodes.count(status) }
}

extension Atomic where Value == UInt64 {
    /// Increments a single-writer counter with a plain store, which is cheaper than a locked instruction.
    @inline(__always)
    borrowing func increase(by amount: UInt64 = 1) {
        store(load(ordering: .relaxed) &+ amount, ordering: .relaxed)
    }
}

extension Atomic where Value == Int {
    /// Adjusts a single-writer gauge with a plain store, which is cheaper than a locked instruction.
    @inline(__always)
    borrowing func change(by amount: Int) {
        store(load(ordering: .relaxed) &+ amount, ordering: .relaxed)
    }
}
