import HTTP
import Posix
import TLS

/// How a command secures its connections to an admin API on TCP.
package enum AdminClientTLS: Sendable {
    /// Presents a certificate, and trusts the nodes of the cluster that it names.
    case mutual(ClusterTLSContext, cluster: String)
    /// Trusts a server whose certificate is for the host in its address.
    case serverOnly(TLSClientContext)

    package init(_ files: NodeCertificateFiles, allowsPipes: Bool) throws(TLSError) {
        let leaf = try PEMFile.certificates(files.certificate, allowsPipes: allowsPipes)[0]
        guard let member = leaf.uris.compactMap(ClusterCertificateSubject.init).first else {
            throw TLSError(
                "\(files.certificate): not a certificate of a gwnode cluster; create one with `gwnode certificates issue`"
            )
        }
        self = .mutual(try ClusterTLSContext(files, allowsPipes: allowsPipes), cluster: member.cluster)
    }

    package init(authority path: String) throws(TLSError) {
        self = .serverOnly(try TLSClientContext(trusting: try PEMFile.certificates(path, allowsPipes: true)))
    }

    /// Performs the handshake with the server that `endpoint` names and that was resolved to `address`.
    func start(on connection: HTTPClientConnection, to endpoint: HostPort, at address: SocketAddress)
        throws(HTTPClientError)
    {
        let session: InMemoryTLSConnection
        do throws(TLSError) {
            switch self {
            case .mutual(let context, _): session = try InMemoryTLSConnection(context, .client)
            case .serverOnly(let context):
                let named =
                    endpoint.numericAddress == nil ? TLSClientContext(context, serverName: endpoint.host) : context
                session = try InMemoryTLSConnection(connectingTo: address.ip.description, as: named)
            }
        } catch {
            throw .tlsSetupFailed(error)
        }
        try connection.startTLS(session)
        guard case .mutual(_, let cluster) = self else { return }
        guard case .node = session.peer(in: cluster) else {
            throw .tlsFailed(.certificate("it does not belong to a node of cluster '\(cluster)'"))
        }
    }
}
