import Glibc
import Posix
import TLS

/// The outcome of one health check of a backend.
package enum HealthProbeResult: Equatable, Sendable, CustomStringConvertible {
    case connected
    case status(Int, isExpected: Bool)
    /// The reply contained the expected bytes.
    case expectedReply
    /// The reply lacked the expected bytes. The value is its first line, or nil if that could reveal a secret.
    case unexpectedReply(String?)
    /// The backend's gRPC health service responded with this serving status.
    case grpcHealth(isServing: Bool)
    /// The call to the gRPC health service failed with this gRPC status.
    case grpcFailed(Int)
    case loggedIn
    /// The check's program has ended after writing this last line.
    case programEnded(ChildProcess.Termination, output: String)
    /// This node cannot run the check's program, for the given reason.
    case unusableProgram(String)
    /// Connecting or reading failed with this errno.
    case failed(Int32)
    case unixConnectFailed(UnixConnectFailure)
    /// The backend accepts connections, but the TLS handshake or certificate verification failed.
    case tlsFailed(OutboundTLSFailure)
    /// This node cannot load the TLS files that it needs for the backend, for the given reason.
    case unusableTLSFiles(String)
    case timedOut(after: Nanoseconds)
    /// The probe has timed out, while the backend has answered clients.
    case busy
    /// The backend closed the connection before it sent a status line.
    case closedWithoutResponse
    /// The received bytes are not the start of an HTTP response.
    case notHTTP
    /// This machine ran out of file descriptors, ports or memory, so the probe says nothing about the backend.
    case inconclusive(Int32)
    /// This node lacks a secret that the probe must send, so the probe says nothing about the backend.
    case missingSecret

    private static let statusPrefix = "status "
    private static let unexpectedReplyPrefix = "unexpected reply"
    private static let timeoutPrefix = "timed out after "
    private static let maxQuotedBytes = 100

    /// Returns the start of a backend's or a program's text, in a form that is safe to show.
    package static func firstLine(of bytes: some Sequence<UInt8>) -> String {
        let line = bytes.prefix(maxQuotedBytes).prefix { $0 != 0x0d && $0 != 0x0a }
        let printable = line.map { (byte: UInt8) in (0x20..<0x7f).contains(byte) ? byte : UInt8(ascii: ".") }
        return String(decoding: printable, as: UTF8.self)
    }

    /// Classifies the errno of a failed system call on a probe's socket.
    package init(failure code: Int32) {
        switch code {
        case EMFILE, ENFILE, ENOMEM, ENOBUFS, EADDRNOTAVAIL: self = .inconclusive(code)
        case _: self = .failed(code)
        }
    }

    /// The status that the result speaks for, or nil if it was inconclusive. A node without the program abstains.
    package var healthStatus: HealthStatus? {
        if case .unusableProgram = self { return .unknown }
        if self == .busy { return .up }
        return isSuccess.map { $0 ? .up : .down }
    }

    /// Whether a backend whose workers are all busy would give this result.
    package var isUnanswered: Bool {
        if case .timedOut = self { return true }
        return self == .unixConnectFailed(.backlogFull)
    }

    package var isRefusal: Bool {
        if case .unixConnectFailed(let failure) = self { return failure != .backlogFull }
        return self == .failed(ECONNREFUSED)
    }

    /// Whether the probe succeeded, or nil if it was inconclusive.
    package var isSuccess: Bool? {
        switch self {
        case .connected, .expectedReply, .loggedIn: true
        case .programEnded(let termination, _): termination == .unknown ? nil : termination == .exited(status: 0)
        case .unexpectedReply: false
        case .status(_, let isExpected): isExpected
        case .grpcHealth(let isServing): isServing
        case .grpcFailed, .failed, .unixConnectFailed, .tlsFailed, .unusableTLSFiles, .timedOut, .closedWithoutResponse,
            .notHTTP, .unusableProgram, .busy:
            false
        case .inconclusive, .missingSecret: nil
        }
    }

    /// The cause of a result that is a failure.
    var cause: FailureCause {
        switch self {
        case .timedOut: .silent
        case .failed(ECONNREFUSED), .failed(ECONNRESET), .closedWithoutResponse, .unixConnectFailed(.notListening):
            .refused
        case .status(let code, _): .declined(status: code)
        case .unexpectedReply(let line): FailureCause(reply: line ?? "")
        case .grpcHealth, .programEnded(.exited, _): .declined(status: nil)
        default: .other
        }
    }

    /// The inverse of `description`, for the formats that carry only that text.
    static func cause(describedAs text: String) -> FailureCause {
        func rest(after prefix: String) -> Substring? { text.hasPrefix(prefix) ? text.dropFirst(prefix.count) : nil }
        if let code = rest(after: statusPrefix) { return .declined(status: Int(code.prefix(while: \.isNumber))) }
        if let quote = rest(after: unexpectedReplyPrefix) { return FailureCause(reply: String(quote.dropFirst(2))) }
        if text.hasPrefix("exit status ") { return .declined(status: nil) }
        if text.hasPrefix(timeoutPrefix) { return .silent }
        let others: [Self] = [
            .failed(ECONNREFUSED), .failed(ECONNRESET), .closedWithoutResponse, .grpcHealth(isServing: false),
        ]
        return others.first { text.hasPrefix($0.description) }?.cause ?? .other
    }

    /// The human-readable reason that the status output shows. Other versions derive the cause from its wording.
    package var description: String {
        switch self {
        case .connected: "connected"
        case .status(let code, false) where code == 400 || code == 421:
            "\(Self.statusPrefix)\(code); if the backend refuses the check's Host, set health.host"
        case .status(let code, _): "\(Self.statusPrefix)\(code)"
        case .expectedReply: "expected reply"
        case .unexpectedReply(let line): Self.unexpectedReplyPrefix + (line.map { " \"\($0)\"" } ?? "")
        case .missingSecret: "a secret in health.send or health.headers is not available"
        case .loggedIn: "logged in"
        case .programEnded(let termination, let output): termination.description + (output.isEmpty ? "" : ": \(output)")
        case .grpcHealth(let isServing): isServing ? "serving" : "not serving"
        case .grpcFailed(12): "no gRPC health service"
        case .grpcFailed(5): "gRPC service unknown"
        case .grpcFailed(let status): "gRPC status \(status)"
        case .failed(ECONNREFUSED): "connect refused"
        case .failed(ECONNRESET): "connection reset"
        case .failed(let code), .inconclusive(let code): SystemError.message(for: code).lowercased()
        case .unixConnectFailed(let failure): failure.description
        case .tlsFailed(let fault): fault.description
        case .unusableTLSFiles(let reason), .unusableProgram(let reason): reason
        case .timedOut(let limit): "\(Self.timeoutPrefix)\(limit.count / 1_000_000) ms"
        case .busy: HealthVerdict.busy.reason
        case .closedWithoutResponse: "closed without a response"
        case .notHTTP: "no HTTP response"
        }
    }
}
