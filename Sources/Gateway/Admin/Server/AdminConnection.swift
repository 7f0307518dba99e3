import Glibc
import HTTP
import Posix
import TLS

/// A client connection to the admin API, with its socket, unparsed input and pending output.
package final class AdminConnection {
    package enum Step {
        case wait
        case request(AdminRequest)
        case close
    }

    private enum Phase {
        case reading
        case handling
        case writing
        /// The response is an event stream, which stays open indefinitely.
        case streaming
        /// Lingering close: the response has been sent, and further input is discarded until the client closes.
        case lingering
        case closed
    }

    /// The part of a request that the connection is waiting for, which determines the read timeout.
    private enum ReadStage {
        case request
        case restOfHead
        case restOfBody

        var timeout: Nanoseconds {
            switch self {
            case .request: AdminLimits.idleTimeout
            case .restOfHead: AdminLimits.headTimeout
            case .restOfBody: AdminLimits.bodyTimeout
            }
        }
    }

    private let socket: AdminSocket
    private let address: String
    private let clientPrefix: IPAddress?
    private var reader: AdminRequestReader
    private var phase = Phase.reading
    /// The part of the request that is expected next. A new connection starts as if in the middle of a head, so that a
    /// client that connects and sends nothing gets the head timeout instead of the longer idle timeout.
    private var readStage = ReadStage.restOfHead
    private var output: [UInt8] = []
    private var streamEncoder: GzipEncoder?
    private var written = 0
    private var closesAfterResponse = false
    private var isHeadRequest = false
    private var peerHasClosed = false
    private var isHalfClosed: Bool = false
    private var requestReceivedAt: Instant = .zero
    /// The latest request without its body, so that the credentials of an event stream can be checked again.
    private(set) var latestHead: AdminRequest?
    /// The time at which the connection was accepted or finished its last response.
    private var idleSince: Instant
    /// The time at which this connection times out or needs an event stream heartbeat, and `expire` must be called.
    package private(set) var deadline: Instant

    package init(
        _ socket: consuming FileDescriptor, author: String, kind: AdminClientKind, clientPrefix: IPAddress? = nil,
        tls: AdminServerTLS? = nil,
        checkAdmission: @escaping AdminRequestReader.AdmissionCheck, at now: Instant
    ) throws(TLSError) {
        self.socket = try AdminSocket(socket, tls, peer: author)
        address = author
        self.clientPrefix = clientPrefix
        idleSince = now
        reader = AdminRequestReader(author: author, kind: kind, checkAdmission: checkAdmission)
        deadline = now + AdminLimits.headTimeout
    }

    /// The properties that decide whether this connection is closed to make room when the admin server is full.
    package var evictionCandidate: AdminConnectionEviction.Candidate {
        let isIdle =
            switch phase {
            case .reading: !reader.isInsideBody
            case .handling, .writing, .streaming, .lingering, .closed: false
            }
        return AdminConnectionEviction.Candidate(
            clientPrefix: clientPrefix, isAuthenticated: reader.isAuthenticated || socket.peerIdentity != nil,
            idleSince: isIdle ? idleSince : nil)
    }

    /// Reads and writes until the socket would block, a request is complete, or the connection must be closed.
    package func advance(_ fields: borrowing HeaderFieldTable, at now: Instant) -> Step {
        while true {
            switch phase {
            case .reading:
                if let step = read(fields, at: now) { return step }
            case .handling:
                return .wait
            case .writing:
                if !write(at: now) { return phase == .closed ? .close : .wait }
            case .streaming:
                closeOnInput()
                flush(at: now)
                return phase == .closed ? .close : .wait
            case .lingering:
                discardInput()
                return phase == .closed ? .close : .wait
            case .closed:
                return .close
            }
        }
    }

    /// Abandons the current request if its client has gone. Over TCP, that looks like the half-close with which tools
    /// such as socat end a request, so only the time tells them apart.
    package func detectHangUp(_ readiness: EpollEvents, at now: Instant) {
        guard phase == .handling, readiness.contains(.peerClosed) else { return }
        if now - requestReceivedAt < AdminLimits.halfCloseWindow { isHalfClosed = true }
        if readiness.contains(.hangUp) || !isHalfClosed { latestHead?.pending?.abandon() }
    }

    /// Queues the response to the request that `advance` returned.
    package func respond(_ response: AdminResponse, at now: Instant) {
        guard phase == .handling else { return }
        var response = response
        if let encoder = negotiateEncoder(for: &response) {
            response.body = encoder.encode(response.body, isLast: true)
        }
        queue(response, at: now)
    }

    /// Marks the response as compressed and returns its encoder, if both the response and the client allow that.
    private func negotiateEncoder(for response: inout AdminResponse) -> GzipEncoder? {
        guard response.isCompressible, latestHead?.fields.acceptsGzip == true, let encoder = GzipEncoder() else {
            return nil
        }
        response.contentCoding = .gzip
        return encoder
    }

    /// Sends the head of an event stream response. The body follows through `stream`, except for a HEAD request, which
    /// gets only the head.
    package func startStream(_ response: AdminResponse, at now: Instant) {
        guard phase == .handling else { return }
        closesAfterResponse = true
        var response = response
        streamEncoder = negotiateEncoder(for: &response)
        if isHeadRequest { return queue(response, at: now) }
        phase = .streaming
        deadline = now + AdminLimits.streamHeartbeatInterval
        sendOnStream(response.serialized(isPersistent: false, isForHead: false), at: now)
    }

    package var isStreaming: Bool { phase == .streaming }

    /// Appends `bytes` to the event stream, or closes the connection if the client has fallen too far behind.
    package func stream(_ bytes: [UInt8], at now: Instant) {
        guard phase == .streaming, !bytes.isEmpty else { return }
        sendOnStream(streamEncoder?.encode(bytes, isLast: false) ?? bytes, at: now)
    }

    private func sendOnStream(_ bytes: [UInt8], at now: Instant) {
        guard output.count - written + bytes.count <= AdminLimits.maxStreamBacklogBytes else {
            phase = .closed
            return
        }
        if written == output.count { deadline = now + AdminLimits.streamHeartbeatInterval }
        output += bytes
        flush(at: now)
    }

    /// Sends buffered stream output and retains whatever would block. While output is pending, the deadline is the
    /// client's write timeout. Otherwise it is the time of the next heartbeat.
    private func flush(at now: Instant) {
        let hadBacklog = written < output.count
        _ = socket.flush()
        while written < output.count {
            let count = socket.send(output[written...])
            if count < 0 {
                if errno != EAGAIN && errno != EWOULDBLOCK { phase = .closed }
                break
            }
            written += count
            deadline = now + AdminLimits.writeTimeout
        }
        guard written == output.count else {
            output.removeFirst(written)
            written = 0
            return
        }
        output = []
        written = 0
        if hadBacklog { deadline = now + AdminLimits.streamHeartbeatInterval }
    }

    /// Handles the connection's expired deadline by sending a timeout response or an event stream heartbeat, or by
    /// closing the connection.
    package func expire(at now: Instant) {
        switch phase {
        case .reading where reader.isInsideRequest:
            closesAfterResponse = true
            queue(.problem(408, "timed out waiting for the complete request"), at: now)
        case .handling:
            latestHead?.pending?.abandon()
            closesAfterResponse = true
            queue(.problem(504, "the node timed out; a change may still take effect"), at: now)
        case .streaming where output.isEmpty:
            deadline = now + AdminLimits.streamHeartbeatInterval
            stream(EventStreamFeed.heartbeat, at: now)
        case .reading, .writing, .streaming, .lingering, .closed:
            phase = .closed
        }
    }

    /// Parses buffered request bytes and reads more from the socket if necessary. Returns the result for `advance` to
    /// return, or nil if `advance` should keep looping.
    private func read(_ fields: borrowing HeaderFieldTable, at now: Instant) -> Step? {
        switch reader.next(fields) {
        case .request(var request, let isPersistent):
            request.pending = PendingRequest()
            requestReceivedAt = now
            phase = .handling
            deadline = now + AdminLimits.handlerTimeout
            closesAfterResponse = !isPersistent || peerHasClosed
            isHeadRequest = request.method == .head
            latestHead = request
            latestHead?.body = []
            return .request(request)
        case .invalid(let response):
            closesAfterResponse = true
            isHeadRequest = false
            queue(response, at: now)
            return nil
        case .needsContinue:
            // The result can be ignored. The socket buffer is empty at the start of an exchange, so these few bytes
            // fit, and a client that does not get them sends its body after a delay anyway.
            _ = socket.send(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)[...])
        case .needsMore:
            break
        }
        updateReadDeadline(at: now)
        if peerHasClosed {
            phase = .closed
            return nil
        }
        return receive() ? nil : .wait
    }

    /// Gives each part of a request its own deadline, counted from when that part starts.
    private func updateReadDeadline(at now: Instant) {
        let next: ReadStage = reader.isInsideBody ? .restOfBody : reader.isInsideRequest ? .restOfHead : readStage
        guard next != readStage else { return }
        readStage = next
        deadline = now + next.timeout
    }

    /// Reads from the socket. Returns false if the read would block.
    private func receive() -> Bool {
        let wasAuthenticated = socket.peerIdentity != nil
        let received = socket.receive { reader.append($0) }
        if !wasAuthenticated, let member = socket.peerIdentity {
            reader.author = "\(member) at \(address)"
            reader.certificate = member
        }
        switch received {
        case .bytes: break
        case .wouldBlock: return false
        case .endOfStream: peerHasClosed = true
        case .failed: phase = .closed
        }
        return true
    }

    private func queue(_ response: AdminResponse, at now: Instant) {
        output = response.serialized(isPersistent: !closesAfterResponse, isForHead: isHeadRequest)
        written = 0
        phase = .writing
        deadline = now + AdminLimits.writeTimeout
    }

    /// Writes the queued response. Returns false if the write would block or the connection has failed.
    private func write(at now: Instant) -> Bool {
        while written < output.count {
            let count = socket.send(output[written...])
            if count < 0 {
                if errno != EAGAIN && errno != EWOULDBLOCK { phase = .closed }
                return false
            }
            written += count
        }
        guard socket.flush() else {
            if errno != EAGAIN && errno != EWOULDBLOCK { phase = .closed }
            return false
        }
        output = []
        written = 0
        if closesAfterResponse {
            socket.shutDownWrites()
            phase = .lingering
            deadline = now + AdminLimits.lingerTimeout
        } else {
            phase = .reading
            idleSince = now
            readStage = .request
            deadline = now + readStage.timeout
        }
        return true
    }

    /// Closes an event stream on any input, end of file or error, because a subscriber has nothing more to send.
    private func closeOnInput() {
        switch socket.receive({ _ in }) {
        case .wouldBlock: break
        case .bytes, .endOfStream, .failed: phase = .closed
        }
    }

    private func discardInput() {
        while true {
            switch socket.receive({ _ in }) {
            case .bytes: continue
            case .wouldBlock: return
            case .endOfStream, .failed:
                phase = .closed
                return
            }
        }
    }
}
