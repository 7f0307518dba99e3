import Glibc
import Posix
import TLS

/// A client connection to the admin API, with its socket, unparsed input and pending output.
package final class AdminConnection {
    package enum Step {
        case waits
        case asks(AdminRequest)
        case closes
    }

    private enum Phase {
        case reading
        case answering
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

        var time: Nanoseconds {
            switch self {
            case .request: AdminLimits.idleTime
            case .restOfHead: AdminLimits.headTime
            case .restOfBody: AdminLimits.bodyTime
            }
        }
    }

    private let socket: AdminSocket
    private let address: String
    private let origin: IPAddress?
    private var reader: AdminRequestReader
    private var phase = Phase.reading
    /// The part of the request that is expected next. A new connection starts as if in the middle of a head, so that a
    /// client that connects and sends nothing gets the head timeout instead of the longer idle timeout.
    private var awaited = ReadStage.restOfHead
    private var output: [UInt8] = []
    private var written = 0
    private var closesAfterAnswer = false
    private var answersHead = false
    private var peerHasEnded = false
    /// The time at which the connection was accepted or finished its last response.
    private var restsSince: Instant
    /// The time at which `expire` must be called.
    package private(set) var deadline: Instant

    package init(
        _ socket: consuming FileDescriptor, author: String, origin: IPAddress? = nil, security: AdminServerTLS? = nil,
        judge: @escaping AdminRequestReader.AdmissionCheck, at now: Instant
    ) throws(TLSError) {
        self.socket = try AdminSocket(socket, security, peer: author, at: now)
        address = author
        self.origin = origin
        restsSince = now
        reader = AdminRequestReader(author: author, judge: judge)
        deadline = now + AdminLimits.headTime
    }

    /// The properties that decide whether this connection is evicted when the server is full.
    package var guest: AdminConnectionEviction.Candidate {
        let rests =
            switch phase {
            case .reading: !reader.isInsideBody
            case .answering, .writing, .streaming, .lingering, .closed: false
            }
        return AdminConnectionEviction.Candidate(
            origin: origin, isKnown: reader.isKnown || socket.member != nil, restsSince: rests ? restsSince : nil)
    }

    /// Reads and writes until the socket would block, a request is complete, or the connection must be closed.
    package func advance(_ fields: borrowing FieldTable, at now: Instant) -> Step {
        while true {
            switch phase {
            case .reading:
                if let step = read(fields, at: now) { return step }
            case .answering:
                return .waits
            case .writing:
                if !write(at: now) { return phase == .closed ? .closes : .waits }
            case .streaming:
                noticeEnd()
                flush(at: now)
                return phase == .closed ? .closes : .waits
            case .lingering:
                discard()
                return phase == .closed ? .closes : .waits
            case .closed:
                return .closes
            }
        }
    }

    /// Queues the response to the request that `advance` returned.
    package func answer(_ response: AdminResponse, at now: Instant) {
        guard phase == .answering else { return }
        queue(response, at: now)
    }

    /// Sends the head of an event stream response. The body follows through `stream`, except for a HEAD request, which
    /// gets only the head.
    package func beginStream(_ response: AdminResponse, at now: Instant) {
        guard phase == .answering else { return }
        closesAfterAnswer = true
        if answersHead { return queue(response, at: now) }
        phase = .streaming
        deadline = now + AdminLimits.streamSilence
        stream(response.message(isPersistent: false, isForHead: false), at: now)
    }

    package var isStreaming: Bool { phase == .streaming }

    /// Appends `bytes` to the event stream, or closes the connection if the client has fallen too far behind.
    package func stream(_ bytes: [UInt8], at now: Instant) {
        guard phase == .streaming, !bytes.isEmpty else { return }
        guard output.count - written + bytes.count <= AdminLimits.streamBytes else {
            phase = .closed
            return
        }
        if written == output.count { deadline = now + AdminLimits.streamSilence }
        output += bytes
        flush(at: now)
    }

    /// Sends buffered stream output and retains whatever would block. While output is pending, the deadline is the
    /// client's write timeout. Otherwise it is the time of the next heartbeat.
    private func flush(at now: Instant) {
        let waited = written < output.count
        _ = socket.flush()
        while written < output.count {
            let count = socket.send(output[written...])
            if count < 0 {
                if errno != EAGAIN && errno != EWOULDBLOCK { phase = .closed }
                break
            }
            written += count
            deadline = now + AdminLimits.writeTime
        }
        guard written == output.count else {
            output.removeFirst(written)
            written = 0
            return
        }
        output = []
        written = 0
        if waited { deadline = now + AdminLimits.streamSilence }
    }

    /// Handles an expired deadline by sending a timeout response or a stream heartbeat, or by closing the connection.
    package func expire(at now: Instant) {
        switch phase {
        case .reading where reader.isInsideRequest:
            closesAfterAnswer = true
            queue(.problem(408, "timed out waiting for the complete request"), at: now)
        case .answering:
            closesAfterAnswer = true
            queue(.problem(504, "the node timed out; a change may still take effect"), at: now)
        case .streaming where output.isEmpty:
            deadline = now + AdminLimits.streamSilence
            stream(EventStreamFeed.heartbeat, at: now)
        case .reading, .writing, .streaming, .lingering, .closed:
            phase = .closed
        }
    }

    /// Parses buffered input and reads more if necessary. Returns nil if `advance` can continue without waiting.
    private func read(_ fields: borrowing FieldTable, at now: Instant) -> Step? {
        switch reader.next(fields) {
        case .request(let request, let isPersistent):
            phase = .answering
            deadline = now + AdminLimits.answerTime
            closesAfterAnswer = !isPersistent || peerHasEnded
            answersHead = request.method == .head
            return .asks(request)
        case .invalid(let response):
            closesAfterAnswer = true
            answersHead = false
            queue(response, at: now)
            return nil
        case .wantsContinue:
            // The result can be ignored. The socket buffer is empty at the start of an exchange, so these few bytes
            // fit, and a client that does not get them sends its body after a delay anyway.
            _ = socket.send(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)[...])
        case .needsMore:
            break
        }
        noteProgress(at: now)
        if peerHasEnded {
            phase = .closed
            return nil
        }
        return receive() ? nil : .waits
    }

    /// Gives each part of a request its own deadline, counted from when that part starts.
    private func noteProgress(at now: Instant) {
        let next: ReadStage = reader.isInsideBody ? .restOfBody : reader.isInsideRequest ? .restOfHead : awaited
        guard next != awaited else { return }
        awaited = next
        deadline = now + next.time
    }

    /// Reads from the socket. Returns false if the read would block.
    private func receive() -> Bool {
        let isKnown = socket.member != nil
        let received = socket.receive { reader.append($0) }
        if !isKnown, let member = socket.member { reader.author = "\(member) at \(address)" }
        switch received {
        case .bytes: break
        case .waits: return false
        case .ended: peerHasEnded = true
        case .failed: phase = .closed
        }
        return true
    }

    private func queue(_ response: AdminResponse, at now: Instant) {
        output = response.message(isPersistent: !closesAfterAnswer, isForHead: answersHead)
        written = 0
        phase = .writing
        deadline = now + AdminLimits.writeTime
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
        if closesAfterAnswer {
            socket.finish()
            phase = .lingering
            deadline = now + AdminLimits.lingerTime
        } else {
            phase = .reading
            restsSince = now
            awaited = .request
            deadline = now + awaited.time
        }
        return true
    }

    /// Closes an event stream on any input, end of file or error, because a subscriber has nothing more to send.
    private func noticeEnd() {
        switch socket.receive({ _ in }) {
        case .waits: break
        case .bytes, .ended, .failed: phase = .closed
        }
    }

    private func discard() {
        while true {
            switch socket.receive({ _ in }) {
            case .bytes: continue
            case .waits: return
            case .ended, .failed:
                phase = .closed
                return
            }
        }
    }
}
