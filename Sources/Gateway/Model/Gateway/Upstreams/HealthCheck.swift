import HTTP
import Posix
import TLS

/// The settings of an active health check: how a backend is probed, and how many results change its status.
package struct HealthCheck: Hashable, Sendable {
    package enum Probe: Hashable, Sendable {
        /// The check passes if the backend accepts a TCP connection.
        case tcp
        /// The check passes if the backend accepts a TCP connection and its reply contains the expected bytes.
        case sendExpect(SendExpectProbe)
        /// The check passes if the backend responds to a request with an expected status and text.
        case http(HTTPProbe)
        /// The check passes if the backend's gRPC health service reports `SERVING`.
        case grpc(GRPCProbe)
        /// The check passes if the user can log in without a password.
        case mysql(user: String)
        /// The check passes unless the server is starting or stopping.
        case postgresql(user: String, database: String)
        /// The check passes if the program that has this name in the node file exits with 0.
        case program(String)

        package var programName: String? { if case .program(let name) = self { name } else { nil } }

        /// Whether this node lacks a secret that the probe must send.
        package var lacksSecret: Bool {
            switch self {
            case .sendExpect(let probe): probe.send.bytes == nil
            case .http(let probe): probe.fields.count < probe.headers.count
            case .tcp, .grpc, .mysql, .postgresql, .program: false
            }
        }
    }

    /// The number of bytes at the start of a reply or a response body that are searched for `expect`.
    package static let maxReplyBytes = 16 << 10

    package enum Payload: Hashable, Sendable {
        case text(SecretText)
        case binary([UInt8])

        /// The bytes to send, or nil while this node lacks a secret that the text refers to.
        package var bytes: [UInt8]? {
            switch self {
            case .text(let text): text.value.map { Array($0.utf8) }
            case .binary(let bytes): bytes
            }
        }

        package var refersToSecrets: Bool {
            if case .text(let text) = self { !text.secretNames.isEmpty } else { false }
        }
    }

    package struct SendExpectProbe: Hashable, Sendable {
        package var send: Payload
        /// The bytes that the reply must contain. If there are none, the check does not wait for a reply.
        package var expect: [UInt8]

        package init(send: Payload = .binary([]), expect: [UInt8] = []) {
            self.send = send
            self.expect = expect
        }
    }

    /// How the connections of a health check are secured, if not like those of the upstream's requests.
    package enum Security: Hashable, Sendable {
        case plain
        case tls(TLSClientSettings)
    }

    package struct Header: Hashable, Sendable {
        package var name: String
        package var value: SecretText

        package init(name: String, value: SecretText) {
            self.name = name
            self.value = value
        }
    }

    package struct HTTPProbe: Hashable, Sendable {
        package var method: HTTPMethod
        /// The path and query of the health check request, starting with `/`.
        package var path: String
        /// The `Host` header of the health check request. If nil, the backend's DNS name is sent, or its address if it
        /// has no name.
        package var host: String?
        package var headers: [Header]
        /// The HTTP statuses with which a health check passes, within 100…599.
        package var statuses: [ClosedRange<Int>]
        /// The bytes that the response body must contain. If there are none, the body is not read.
        package var expect: [UInt8]

        package init(
            method: HTTPMethod = .get, path: String = "/", host: String? = nil, headers: [Header] = [],
            statuses: [ClosedRange<Int>] = [200...399], expect: [UInt8] = []
        ) {
            self.method = method
            self.path = path
            self.host = host
            self.headers = headers
            self.statuses = statuses
            self.expect = expect
        }

        /// The headers, without those whose secret is missing or does not fit into a header.
        package var fields: [HTTPClientRequest.Field] {
            headers.compactMap { header -> HTTPClientRequest.Field? in
                guard let value = header.value.value, HeaderLine.isAllowedInValue(value) else { return nil }
                return (header.name, value)
            }
        }
    }

    package struct GRPCProbe: Hashable, Sendable {
        /// The gRPC service to check. An empty name checks the server as a whole.
        package var service: String
        /// The `:authority` of the gRPC call. If nil, the backend's DNS name or address is sent.
        package var host: String?

        package init(service: String = "", host: String? = nil) {
            self.service = service
            self.host = host
        }
    }

    package var probe: Probe
    /// The time from the start of one probe to the start of the next.
    package var interval: Nanoseconds
    /// The time after which a probe without a result fails. If it exceeds `interval`, the next probe waits.
    package var timeout: Nanoseconds
    /// The number of consecutive successes that mark a backend up again, 1…100.
    package var rise: Int
    /// The number of consecutive failures that mark a backend down, 1…100.
    package var fall: Int
    /// The port to check instead of the backend's own. Another service listens there, so the upstream's TLS, PROXY
    /// protocol and HTTP version do not apply to it.
    package var port: UInt16?
    package var security: Security?
    /// The time after which a probe without a result makes requests prefer other backends, or nil if it never does.
    package var lateAfter: Nanoseconds?
    /// Whether backends that do not answer their checks are tried anyway while all are down.
    package var allowsLastResort: Bool = true

    package init(
        probe: Probe = .tcp, interval: Nanoseconds = .seconds(1), timeout: Nanoseconds = .milliseconds(500),
        rise: Int = 2, fall: Int = 2, port: UInt16? = nil, security: Security? = nil
    ) {
        self.probe = probe
        self.interval = interval
        self.timeout = timeout
        self.rise = rise
        self.fall = fall
        self.port = port
        self.security = security
    }

    /// The time after which a probe or a response counts as late.
    package static var lateness: Nanoseconds { .milliseconds(500) }

    /// The health check for an upstream that does not configure one.
    package static let standard = defaults(fall: 2)

    /// The defaults for probes that the application itself answers, and that wait behind its requests and pauses.
    package static let application = defaults(fall: 3)

    /// The timeout allows for a lost SYN, which the kernel retransmits after 1 s.
    private static func defaults(fall: Int) -> HealthCheck {
        var check = HealthCheck(timeout: .seconds(2), fall: fall)
        check.lateAfter = lateness
        return check
    }

    /// The TLS settings that the health check has for itself.
    package var tls: TLSClientSettings? { if case .tls(let settings) = security { settings } else { nil } }
}
