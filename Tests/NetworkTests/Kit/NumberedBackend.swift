import Glibc
import Ports
import Posix
import Synchronization
import Testing

/// An in-process backend that records numbered requests, to check that no unsafe request is executed twice.
final class NumberedBackend: Sendable {
    private struct State {
        var carriedOut: Set<UInt32> = []
        var problems: [String] = []
        var silent = 0
        var isSilent = false
    }

    private let state = Mutex(State())
    private let acceptor: Acceptor

    init() throws {
        acceptor = try Acceptor(at: NetworkCluster.numberedBackend, options: .addressMayComeLater)
        try acceptor.serve { [self] in serve(BlockingConnection(FileDescriptor(owning: $0))) }
    }

    func stop() { acceptor.stop() }

    /// The descriptions of requests that were duplicated, corrupted or unexpected.
    var problems: [String] { state.withLock { $0.problems } }

    /// The number of requests of the kind `silent` received so far.
    var silent: Int { state.withLock { $0.silent } }
    /// The numbers of the POST requests received so far.
    var carriedOut: Set<UInt32> { state.withLock { $0.carriedOut } }

    /// If true, the backend executes requests but does not respond.
    var isSilent: Bool {
        get { state.withLock { $0.isSilent } }
        set { state.withLock { $0.isSilent = newValue } }
    }

    private func serve(_ connection: BlockingConnection) {
        while let message = connection.receive() {
            let words = message.start.split(separator: " ")
            guard words.count == 3, let request = NumberedRequest(path: words[1]) else {
                return report("a request that nobody made: \(message.start)")
            }
            if !request.uploaded.isEmpty {
                let isNew = state.withLock { $0.carriedOut.insert(request.number).inserted }
                if !isNew { report("\(request.path) came twice") }
                if !NumberedRequest.isSame(message.body, request.uploaded) {
                    report("\(request.path) has another body")
                }
            }
            if request.kind == .silent {
                state.withLock { $0.silent += 1 }
                continue
            }
            if isSilent { continue }
            let answer = request.answer
            let head = "HTTP/1.1 200 OK\r\nContent-Length: \(answer.count)\r\n\r\n"
            guard connection.send(Array(head.utf8) + answer) else { return }
        }
    }

    private func report(_ problem: String) { state.withLock { $0.problems.append(problem) } }
}
