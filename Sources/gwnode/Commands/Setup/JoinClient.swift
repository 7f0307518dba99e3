import HTTP
import Model
import Node
import Posix
import Raft
import State
import TLS

/// Sends the requests of a joining machine to one node of the cluster.
struct JoinClient {
    static let attemptTimeout = Nanoseconds.seconds(20)
    static let retryInterval = Nanoseconds.milliseconds(500)
    private static let connectTimeout = Nanoseconds.seconds(3)
    /// A follower may not have applied a token that was just created.
    private static let unknownTokenAttempts = 4

    let host: HostPort
    let deadline: Instant

    /// Returns nil if the cluster is unreachable or the token is spent, as they may be when the command is repeated.
    func outlineIfAvailable(with token: JoinToken) -> ClusterOutline? {
        guard let key = try? PrivateKey.generate().publicKey,
            case .response(.outline(let cluster), _) = attempt(JoinRequest(key: key, machine: nil), token)
        else { return nil }
        return cluster
    }

    func outline(with token: JoinToken) throws(CommandError) -> ClusterOutline {
        let key = try CommandError.wrap { () throws(TLSError) in try PrivateKey.generate().publicKey }
        guard case (.outline(let cluster), _) = try send(JoinRequest(key: key, machine: nil), token) else {
            throw Self.unexpectedResponse
        }
        return cluster
    }

    static let unexpectedResponse = CommandError(
        .failure, "cannot read the node's response; does it run another version of gwnode?")

    /// Repeats the request until the cluster has decided, because all machines may be starting at the same time.
    func send(_ request: JoinRequest, _ token: JoinToken) throws(CommandError) -> (
        JoinResponse, source: SocketAddress
    ) {
        var (unknownCount, reported) = (0, Set<String>())
        while true {
            let reason: String
            switch attempt(request, token) {
            case .response(.refused(let text, isRetryable: false), _): throw CommandError(.failure, text)
            case .response(.refused(let text, isRetryable: true), _), .failure(let text): reason = text
            case .response(let response, let source): return (response, source)
            case .unknownToken:
                unknownCount += 1
                reason = "it does not know this join token"
                guard unknownCount < Self.unknownTokenAttempts, Instant.now() < deadline else {
                    throw CommandError(
                        .failure,
                        "\(host) does not know this join token; it may have expired or been revoked; create a new "
                            + "one on a node of the cluster: gwnode join-tokens create")
                }
            }
            guard Instant.now() < deadline else {
                throw CommandError(
                    .unreachable,
                    "cannot join through \(host): \(reason); check the address, and that the firewall allows port "
                        + "\(host.port)")
            }
            if unknownCount == 0, reported.insert(reason).inserted {
                Terminal.writeNotice("waiting for \(host): \(printable(reason))")
            }
            sleep(for: Self.retryInterval)
        }
    }

    private enum Outcome {
        case response(JoinResponse, source: SocketAddress)
        case unknownToken
        case failure(String)
    }

    private func attempt(_ request: JoinRequest, _ token: JoinToken) -> Outcome {
        do {
            let channel = try connect()
            channel.deadline = .now() + Self.attemptTimeout
            switch try channel.present(token) {
            case .unknownToken: return .unknownToken
            case .notReady: return .failure("the node has no quorum, or is still starting")
            case .proceed: try channel.send(request.encoded())
            }
            let response = try JoinResponse(decoding: channel.receive())
            return channel.localAddress.map { .response(response, source: $0) } ?? .failure("the connection was lost")
        } catch { return .failure("\(error)") }
    }

    private func connect() throws -> JoinChannel {
        let addresses = try host.resolved()
        for address in addresses.dropLast() {
            if let channel = try? JoinChannel(connectingTo: address, deadline: .now() + Self.connectTimeout) {
                return channel
            }
        }
        return try JoinChannel(connectingTo: addresses[addresses.count - 1], deadline: .now() + Self.connectTimeout)
    }
}
