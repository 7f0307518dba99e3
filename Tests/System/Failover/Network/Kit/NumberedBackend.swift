import Glibc
import Ports
import Posix
import Synchronization
import Testing

/// An in-process backend that records numbered requests, to check that no unsafe request is executed twice.
final class NumberedBackend: Sendable {
    private struct State {
        var executed: Set<UInt32> = []
        var problems: [String] = []
        var silentRequestCount = 0
        var withholdsResponses = false
    }

    private let state = Lock(State())
    private let acceptor: Acceptor

    init() throws {
        acceptor = try Acceptor(at: NetworkCluster.numberedBackend, options: .freeBind)
        try acceptor.serve { [self] in serve(BlockingConnection(FileDescriptor(owning: $0))) }
    }

    func stop() { acceptor.stop() }

    /// The descriptions of requests that were duplicated, corrupted or unexpected.
    var problems: [String] { state.withLock { $0.problems } }

    /// The number of requests of the kind `silent` received so far.
    var silentRequestCount: Int { state.withLock { $0.silentRequestCount } }
    /// The numbers of the POST requests received so far.
    var executed: Set<UInt32> { state.withLock { $0.executed } }

    /// If true, the backend executes requests but does not respond.
    var withholdsResponses: Bool {
        get { state.withLock { $0.withholdsResponses } }
        set { state.withLock { $0.withholdsResponses = newValue } }
    }

    private func serve(_ connection: BlockingConnection) {
        while let message = connection.receive() {
            let parts = message.startLine.split(separator: " ")
            guard parts.count == 3, let request = NumberedRequest(path: parts[1]) else {
                return report("a request that nobody made: \(message.startLine)")
            }
            if !request.requestBody.isEmpty {
                let isNew = state.withLock { $0.executed.insert(request.number).inserted }
                if !isNew { report("\(request.path) came twice") }
                if !NumberedRequest.bytesEqual(message.body, request.requestBody) {
                    report("\(request.path) has another body")
                }
            }
            if request.kind == .silent {
                state.withLock { $0.silentRequestCount += 1 }
                continue
            }
            if withholdsResponses { continue }
            let body = request.responseBody
            let head = "HTTP/1.1 200 OK\r\nContent-Length: \(body.count)\r\n\r\n"
            guard connection.send(Array(head.utf8) + body) else { return }
        }
    }

    private func report(_ problem: String) { state.withLock { $0.problems.append(problem) } }
}
