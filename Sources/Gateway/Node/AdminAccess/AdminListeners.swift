import Admin
import Configuration
import HTTP
import Model
import Posix
import TLS

/// The servers of the admin API. Each has its own thread and connection limit, so that clients on the network cannot
/// lock out those on the machine.
struct AdminListeners: Sendable {
    let local: AdminServer
    private let remote: AdminServer?
    let remoteCertificate: ReloadableServerCertificate?

    /// The tokens and certificates of the admin API. They are read before an upgrade suspends the old process, which
    /// can then continue if one is unusable.
    struct Credentials: Sendable {
        fileprivate let token: AdminToken?
        fileprivate let remoteCertificate: ReloadableServerCertificate?

        init(_ node: NodeConfiguration) throws(StartupError) {
            do throws(AdminTokenError) {
                token = if let path = node.adminToken { try AdminToken(file: path) } else { nil }
            } catch { throw StartupError("\(error)") }
            do throws(TLSError) {
                remoteCertificate =
                    if let files = node.remoteAdminCertificate { try ReloadableServerCertificate(files) } else { nil }
            } catch { throw StartupError("remoteAdmin: \(error)") }
        }
    }

    /// - Parameter openSocket: The local listener, if `StartupWait` has opened it.
    init(
        _ node: NodeConfiguration, _ credentials: Credentials, inheriting inherited: InheritedNodeState?,
        openSocket: Int32?, _ services: any AdminServices
    ) throws(StartupError) {
        let handler = AdminHandler(services: services, allowedHosts: node.adminHostNames, token: credentials.token)
        remoteCertificate = credentials.remoteCertificate
        let mutualTLS = try Self.mutualTLS(node)
        do throws(AdminServerError) {
            local = try AdminServer(
                node.admin, permissions: node.adminSocket, inheriting: inherited?.admin ?? openSocket, handler: handler,
                tls: mutualTLS)
            if let address = node.remoteAdmin?.address, let certificate = credentials.remoteCertificate {
                remote = try AdminServer(
                    .tcp(HostPort(address)), inheriting: inherited?.listeners[address]?.first,
                    handler: handler.requiringNamedTokens, tls: AdminServerTLS(.serverOnly(certificate)))
            } else {
                remote = nil
            }
        } catch {
            throw StartupError("\(error)")
        }
    }

    /// Starts the local server of a node that cannot start yet.
    static func waitingServer(_ node: NodeConfiguration, problem: @escaping @Sendable () -> ClusterProblem)
        throws(StartupError) -> AdminServer
    {
        let handler: WaitingNodeHandler = WaitingNodeHandler(
            cluster: node.cluster, allowedHosts: node.adminHostNames, token: try Credentials(node).token,
            problem: problem)
        let mutualTLS = try mutualTLS(node)
        do throws(AdminServerError) {
            return try AdminServer(node.admin, permissions: node.adminSocket, handler: handler, tls: mutualTLS)
        } catch {
            throw StartupError("\(error)")
        }
    }

    /// Raft loads its own instance of the node's certificate, because each is confined to one thread.
    private static func mutualTLS(_ node: NodeConfiguration) throws(StartupError) -> sending AdminServerTLS? {
        guard node.adminTLS, let files = node.certificate else { return nil }
        do throws(TLSError) {
            return AdminServerTLS(.mutual(try NodeCertificate(files, name: node.certificateName, at: .now())))
        } catch { throw StartupError("\(error)") }
    }

    private var all: [AdminServer] { [local] + [remote].compactMap(\.self) }

    /// Returns a duplicate of the remote listener, which an upgrade passes on like a listener for clients.
    func duplicateRemoteListener() -> [SocketAddress: [Int32]] {
        guard let remote, let address = remote.endpoint.numericAddress else { return [:] }
        return [address: [FileDescriptor.duplicate(of: remote.descriptor)]]
    }

    func notifySubscribers() { for server in all { server.notifySubscribers() } }
    func releaseListeners() { for server in all { server.releaseListener() } }
    func stop() { for server in all { server.stop() } }
}

extension NodeConfiguration {
    fileprivate var adminHostNames: Set<String> { Set(["localhost", node.name] + peers.compactMap(\.admin.host)) }

    fileprivate var remoteAdminCertificate: TLSServerSettings.CertificateFiles? {
        guard let remoteAdmin else { return nil }
        if let chain = remoteAdmin.certificate, let key = remoteAdmin.key { return .init(certificate: chain, key: key) }
        return certificate.map { .init(certificate: $0.certificate, key: $0.key) }
    }

    /// The reason why a new process cannot open `remoteAdmin`, which the running process does not listen on.
    var newRemoteAdminProblem: String? {
        guard let address = remoteAdmin?.address else { return nil }
        do throws(SystemError) { _ = try Socket.listen(on: address) } catch {
            return "remoteAdmin: \(error); \(error.hint)"
        }
        return nil
    }
}
