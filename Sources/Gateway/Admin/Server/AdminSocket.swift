import Glibc
import Posix
import TLS

/// The socket of an admin connection. With TLS, it encrypts and decrypts transparently and reports errors as a plain
/// socket does.
final class AdminSocket {
    enum ReceiveResult {
        case bytes
        case waits
        case ended
        case failed
    }

    /// The maximum plaintext per send, which is one TLS record (RFC 8446, section 5.1). This bounds the ciphertext that
    /// is buffered for a peer that does not read.
    private static let sendBytes = 16 << 10

    private let socket: FileDescriptor
    private let security: AdminServerTLS?
    private let peer: String
    private var session: BufferedTLSConnection?
    private var pending: [UInt8] = []
    /// The identity in the peer's certificate. Nil before the handshake completes, and without TLS.
    private(set) var member: ClusterIdentity?

    init(_ socket: consuming FileDescriptor, _ security: AdminServerTLS?, peer: String, at now: Instant)
        throws(TLSError)
    {
        self.socket = socket
        self.security = security
        self.peer = peer
        session = try security?.session(at: now)
    }

    /// Reads from the socket and passes the plaintext to `consume`.
    func receive(_ take: (UnsafeRawBufferPointer) -> Void) -> ReceiveResult {
        while true {
            let step = withUnsafeTemporaryAllocation(byteCount: AdminLimits.receiveBytes, alignment: 1) { buffer in
                let count = retryingOnInterrupt { recv(socket.raw, buffer.baseAddress!, buffer.count, 0) }
                if count < 0 { return errno == EAGAIN || errno == EWOULDBLOCK ? ReceiveResult?.some(.waits) : .failed }
                if count == 0 { return .ended }
                return decrypt(UnsafeRawBufferPointer(rebasing: buffer[..<count]), take)
            }
            if let step { return step }
        }
    }

    /// Decrypts `bytes` and passes the plaintext to `consume`. Returns nil if they contained no application data.
    private func decrypt(_ bytes: UnsafeRawBufferPointer, _ take: (UnsafeRawBufferPointer) -> Void) -> ReceiveResult? {
        guard let session else {
            take(bytes)
            return .bytes
        }
        // Hold the plaintext back until the peer's identity has been verified.
        var plain: [UInt8] = []
        do throws(TLSError) { try session.receive(bytes) { plain += $0 } } catch {
            takeOutput(session)
            _ = flush()
            if error == .noTLS, member == nil { answerInPlain() }
            security?.note("\(error)", from: peer)
            return .failed
        }
        takeOutput(session)
        _ = flush()
        if session.state != .handshake, member == nil {
            member = security?.member(session)
            guard member != nil else {
                security?.note("its certificate does not belong to this cluster", from: peer)
                return .failed
            }
        }
        guard plain.isEmpty else {
            plain.withUnsafeBytes(take)
            return .bytes
        }
        return session.state == .closed ? .ended : nil
    }

    private func answerInPlain() {
        let answer = AdminServerTLS.plainAnswer
        _ = Glibc.send(socket.raw, answer, answer.count, Int32(MSG_NOSIGNAL))
        shutdown(socket.raw, Int32(SHUT_WR))
    }

    /// Behaves like `send(2)`: returns the number of bytes accepted, or -1 with `errno` set.
    func send(_ bytes: ArraySlice<UInt8>) -> Int {
        guard let session else { return write(bytes) }
        guard flush() else { return -1 }
        guard session.state != .handshake else {
            errno = EPIPE
            return -1
        }
        let part = Array(bytes.prefix(Self.sendBytes))
        do throws(TLSError) { try session.send(part) } catch {
            errno = EPIPE
            return -1
        }
        takeOutput(session)
        _ = flush()
        return part.count
    }

    /// Writes the buffered ciphertext. Returns false, with `errno` set, if some of it remains.
    func flush() -> Bool {
        while !pending.isEmpty {
            let count = write(pending[...])
            if count < 0 { return false }
            pending.removeFirst(count)
        }
        return true
    }

    func finish() { shutdown(socket.raw, Int32(SHUT_WR)) }

    private func takeOutput(_ session: BufferedTLSConnection) { session.takeOutput { pending += $0 } }

    private func write(_ bytes: ArraySlice<UInt8>) -> Int {
        bytes.withUnsafeBytes { bytes in
            retryingOnInterrupt { Glibc.send(socket.raw, bytes.baseAddress!, bytes.count, Int32(MSG_NOSIGNAL)) }
        }
    }
}
