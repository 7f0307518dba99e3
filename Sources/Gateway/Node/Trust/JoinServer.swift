import Admin
import CLinux
import Configuration
import Glibc
import Model
import Posix
import Raft
import State
import Synchronization
import TLS

/// Admits the machines that run `gwnode join`. Each connection gets a short-lived thread, and they have their own
/// limit, so strangers can delay a join but not consensus or the peer cache.
final class JoinServer: Sendable {
    private static let maxConnections = 16
    private static let maxConnectionsPerAddress = 4
    private static let handshakeTimeout = Nanoseconds.seconds(2)
    private static let requestTimeout = Nanoseconds.seconds(15)
    private static let connectBackTimeout = Nanoseconds.seconds(3)

    private let services: NodeAdminServices
    private let sources = Lock<[IPAddress]>([])

    init(_ services: NodeAdminServices) { self.services = services }

    /// Takes ownership of a connection whose preface has been read, and returns at once.
    func serve(_ descriptor: Int32) {
        guard let source = Socket.peerAddress(of: descriptor)?.ip, reserveSlot(for: source) else {
            close(descriptor)
            return
        }
        do throws(SystemError) {
            try Posix.Thread(name: "join") { [self] in
                defer { releaseSlot(of: source) }
                // A new thread inherits the real-time priority of the consensus thread.
                var parameters = sched_param()
                pthread_setschedparam(pthread_self(), SCHED_OTHER, &parameters)
                let channel = JoinChannel(FileDescriptor(owning: descriptor), deadline: .now() + Self.handshakeTimeout)
                do throws(JoinChannel.Failure) { try converse(on: channel, with: source) } catch {
                    Log.debug("join: \(source): \(error)")
                }
            }.detach()
        } catch {
            close(descriptor)
            releaseSlot(of: source)
        }
    }

    private func reserveSlot(for source: IPAddress) -> Bool {
        sources.withLock { sources in
            guard sources.count < Self.maxConnections,
                sources.count(where: { $0 == source }) < Self.maxConnectionsPerAddress
            else { return false }
            sources.append(source)
            return true
        }
    }

    private func releaseSlot(of source: IPAddress) {
        sources.withLock { sources in _ = sources.firstIndex(of: source).map { sources.remove(at: $0) } }
    }

    private func converse(on channel: JoinChannel, with source: IPAddress) throws(JoinChannel.Failure) {
        let id = try channel.readTokenID()
        guard let view = services.view.current, view.raft.hasQuorum, view.state.members[services.node.node.id] != nil
        else { return try channel.decline(.notReady) }
        guard let record = view.state.trust.joinTokens[id] else { return try channel.decline(.unknownToken) }
        guard let token = record.token(services.dataPlane.keyring.open) else { return try channel.decline(.notReady) }
        try channel.accept(token)
        channel.deadline = .now() + Self.requestTimeout
        let response: JoinResponse
        if let request = try? JoinRequest(decoding: channel.receive()), request.key.isValid {
            do throws(Refusal) { response = try respond(to: request, with: id) } catch {
                if !error.isRetryable { Log.warning("join: refused \(source): \(error.reason)") }
                response = .refused(error.reason, isRetryable: error.isRetryable)
            }
        } else {
            response = .refused("this node cannot read the request; use the same version of gwnode", isRetryable: false)
        }
        try channel.send(response.encoded())
    }

    private struct Refusal: Error {
        var reason: String
        var isRetryable = false
    }

    private func respond(to request: JoinRequest, with token: JoinToken.ID) throws(Refusal) -> JoinResponse {
        let state = try confirmedState()
        let key = request.key.hash
        if let refusal = state.trust.refusal(of: token, for: key, at: .now()) { throw Refusal(reason: "\(refusal)") }
        guard let machine = request.machine else { return .outline(try outline(of: state, without: key)) }
        let admission = NodeAdmission(
            token: token, key: key, name: machine.name, raft: machine.raft, admin: machine.admin,
            replaces: state.trust.node(with: key) == nil ? try replacedMember(machine.replaces, in: state) : nil)
        if let refusal = state.refusal(of: admission, at: .now()) {
            throw Refusal(reason: "\(refusal)", isRetryable: refusal.isRetryable)
        }
        // The addresses of an announced member are the operator's, and may be host names.
        let isKnown: Bool = state.announcedMember(for: admission) != nil || state.trust.node(with: key) != nil
        if !isKnown { try check(machine, against: state) }
        // Without the CA's key this node could not finish, so it must not spend a use of the token.
        _ = try signer(in: state)
        let change = TrustChange(.admit(admission), author: "join token \(token)", at: .now())
        try wait { services.changeTrust(change, $0) }
        return .admitted(try grant(for: request.key, in: try confirmedState()))
    }

    private func outline(of state: ClusterState, without key: PublicKeyHash) throws(Refusal) -> ClusterOutline {
        let configuration = services.dataPlane.configuration
        guard configuration != nil || state.configuration == nil else {
            throw Refusal(reason: "the node is still starting", isRetryable: true)
        }
        let usesHook =
            switch services.node.virtualAddress {
            case .exec, .routed: true
            case .netlink, .loopback, .none: false
            }
        let others = state.members.values.filter {
            $0.id != state.trust.node(with: key) && state.desiredRoles[$0.id] != .removed
        }
        return ClusterOutline(
            name: services.node.cluster, timing: services.node.timing,
            virtualAddresses: state.configuration?.virtualAddresses ?? [], usesAddressHook: usesHook,
            listeners: configuration?.portsOnOwnAddresses ?? [:],
            members: others)
    }

    private func replacedMember(_ name: String?, in state: ClusterState) throws(Refusal) -> NodeID? {
        guard let name else { return nil }
        let members = state.members.values.filter { state.desiredRoles[$0.id] != .removed }
        guard let member = members.first(where: { $0.name == name }) else {
            let known = members.map(\.name).sorted().joined(separator: ", ")
            throw Refusal(reason: "there is no node \(printable(name)) to replace; the nodes are \(known)")
        }
        guard member.id != services.node.node.id, !isRunning(member.id) else {
            throw Refusal(
                reason: "\(name) is running; stop it first, or join without --replace and remove it afterwards")
        }
        return member.id
    }

    private func isRunning(_ member: NodeID) -> Bool {
        guard let view = services.view.current else { return true }
        let peers = view.reachable(at: .now())
        let reports = peers.compactMap { view.lastReports[$0]?.vitals }
        return peers.contains(member)
            || services.dataPlane.vitals.current.isCutOff(from: member, unlike: reports)
    }

    private func check(_ machine: JoinRequest.Machine, against state: ClusterState) throws(Refusal) {
        guard Schema<String>.isName(machine.name) else { throw Refusal(reason: "invalid node name") }
        for address in [machine.raft, machine.admin] {
            guard address.port != 0, !address.ip.isUnspecified, !address.ip.isMulticast,
                state.configuration?.virtualAddresses.contains(address.ip) != true
            else { throw Refusal(reason: "\(address) cannot be a node's address; use one of the machine's own") }
        }
        do throws(JoinChannel.Failure) {
            _ = try JoinChannel(connectingTo: machine.raft, deadline: .now() + Self.connectBackTimeout)
        } catch {
            throw Refusal(
                reason: "\(services.node.node.name) cannot connect to this machine at \(machine.raft): \(error); allow "
                    + "port \(machine.raft.port) for TCP and UDP in the firewall, or use another address with --raft")
        }
    }

    private func grant(for key: PublicKey, in state: ClusterState) throws(Refusal) -> JoinGrant {
        guard let member = state.trust.node(with: key.hash).flatMap({ state.members[$0] }) else {
            throw Refusal(reason: "the new node was removed again", isRetryable: true)
        }
        let signer = try signer(in: state)
        do throws(TLSError) {
            return JoinGrant(
                id: member.id, certificate: try signer.certify(key, of: member, in: services.node.cluster),
                authority: signer.certificate.pem, in: state)
        } catch { throw Refusal(reason: "cannot issue a certificate: \(error)") }
    }

    private func signer(in state: ClusterState) throws(Refusal) -> CertificateAuthority {
        guard let signer = try? state.trust.authority?.signer(services.dataPlane.keyring.open) else {
            throw Refusal(
                reason: "\(services.node.node.name) cannot decrypt the CA's key; see `gwnode status`", isRetryable: true
            )
        }
        return signer
    }

    private func confirmedState() throws(Refusal) -> ClusterState {
        try wait { services.read(.linearizable, { $0.state.cluster }, $0) }
    }

    /// Blocks this connection's thread until an operation of the node completes.
    private func wait<Value: Sendable>(
        for operation: (@escaping AdminCompletion<Value>) -> Void
    ) throws(Refusal) -> Value {
        guard let results = try? Mailbox<Result<Value, AdminError>>(capacity: 2) else {
            throw Refusal(reason: "the node is overloaded", isRetryable: true)
        }
        operation { _ = results.post($0) }
        let deadline = Instant.now() + Self.requestTimeout
        while Instant.now() < deadline {
            results.wait(until: deadline)
            switch results.drain().first {
            case nil: continue
            case .success(let value): return value
            case .failure(.refused(let refusal)): throw Refusal(reason: "\(refusal)", isRetryable: refusal.isRetryable)
            case .failure(.unavailable(let reason)): throw Refusal(reason: reason, isRetryable: true)
            case .failure: throw Refusal(reason: "the cluster did not respond in time", isRetryable: true)
            }
        }
        throw Refusal(reason: "the cluster did not respond in time", isRetryable: true)
    }
}
