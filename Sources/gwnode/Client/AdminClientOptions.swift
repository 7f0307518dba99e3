import Admin
import Configuration
import Control
import Glibc
import HTTP
import Model
import Node
import Posix
import TLS

/// The command-line options that select which nodes a command contacts and how it authenticates to their admin API.
package struct AdminClientOptions: Equatable, Sendable {
    /// The admin API endpoints given with `--admin`.
    package var addresses: [AdminAddress]?
    /// The path of the node file given with `--config`.
    package var configPath: String?

    /// The path given with `--token-file`.
    package var tokenPath: String?
    /// The TLS client files given with `--ca`, `--certificate` and `--key`.
    package var certificate: NodeCertificateFiles?
    /// The path given with `--ca` if there is no client certificate.
    package var authority: String?

    package init(
        addresses: [AdminAddress]?, configPath: String?, tokenPath: String? = nil,
        certificate: NodeCertificateFiles? = nil, authority: String? = nil
    ) {
        self.addresses = addresses
        self.configPath = configPath
        self.tokenPath = tokenPath
        self.certificate = certificate
        self.authority = authority
    }

    /// The admin socket of a node that `gwnode init` or `gwnode join` has set up.
    package static let serviceSocket = "/run/gwnode/admin.sock"

    /// The socket of this machine's node if it exists, then the endpoints of the demo.
    private static var defaultAddresses: [AdminAddress] {
        let demo = (UInt16(8091)...8093).map { AdminAddress.tcp(HostPort(host: "127.0.0.1", port: $0)) }
        return access(serviceSocket, F_OK) == 0 ? [.unix(path: serviceSocket)] + demo : demo
    }

    /// Parses a comma-separated list of `HOST:PORT` or `unix:PATH` endpoints. `source` names the option or environment
    /// variable in error messages.
    package static func addresses(_ list: String, source: String) throws(UsageError) -> [AdminAddress] {
        var addresses: [AdminAddress] = []
        for part in list.split(separator: ",", omittingEmptySubsequences: false) {
            guard let address = AdminAddress(parsing: String(part)) else {
                let text = printable(String(part))
                throw UsageError(
                    "\(source): \"\(text)\" is not an address; use HOST:PORT, such as 127.0.0.1:8091, or unix:PATH")
            }
            addresses.append(address)
        }
        return addresses
    }

    /// Returns the admin API endpoints in a node file, the node's own first. With `remoteAdmin`, the peers' addresses
    /// need a named token, which the file does not have.
    private static func addresses(of node: NodeConfiguration) -> [AdminAddress] {
        var addresses = [node.admin]
        guard node.remoteAdmin == nil else { return addresses }
        for peer in node.peers where !addresses.contains(peer.admin) { addresses.append(peer.admin) }
        return addresses
    }

    /// The values of the environment variables GWNODE_ADMIN, GWNODE_TOKEN_FILE and GWNODE_CA_FILE. An empty value counts as
    /// unset.
    package struct Environment: Sendable {
        var addresses: String?
        var tokenPath: String?
        var authority: String?

        package init(addresses: String? = nil, tokenPath: String? = nil, authority: String? = nil) {
            self.authority = authority?.isEmpty == true ? nil : authority
            self.addresses = addresses?.isEmpty == true ? nil : addresses
            self.tokenPath = tokenPath?.isEmpty == true ? nil : tokenPath
        }
    }

    /// Creates an admin API client with the endpoints to try, in order, and the credentials to present. The node file's
    /// token is used unless the user names another. With `singleNode`, exactly one endpoint must be selected, so that
    /// no other node can respond.
    package func makeClient(
        _ environment: Environment, singleNode: Bool = false
    ) throws(CommandError) -> ClusterAdminClient {
        var addresses = addresses ?? Self.defaultAddresses
        var tokenPath = tokenPath ?? environment.tokenPath
        var certificate = certificate
        let isTokenFromUser = tokenPath != nil
        let authority = authority ?? (configPath == nil ? environment.authority : nil)
        if let configPath {
            let bytes = try CommandLineFileIO.readConfiguration(configPath, as: .node)
            do throws(ConfigurationProblems) {
                let node = try NodeConfiguration.read(bytes, file: configPath)
                HostResolver.install(DNSConfigurationSources(servers: node.nameServers).lookUp)
                addresses = singleNode ? [node.admin] : Self.addresses(of: node)
                tokenPath = tokenPath ?? node.adminToken
                if node.adminTLS { certificate = certificate ?? node.certificate }
            } catch {
                throw CommandError(.failure, lines: error.problems.map(\.description))
            }
        } else if self.addresses == nil, let list = environment.addresses {
            do throws(UsageError) { addresses = try Self.addresses(list, source: "GWNODE_ADMIN") } catch {
                throw CommandError(.usage, error.description)
            }
        }
        if singleNode && addresses.count != 1 {
            throw CommandError(.usage, "this command needs one node; select it with --config FILE or --admin ADDRESS")
        }
        return ClusterAdminClient(
            addresses: addresses, token: try Self.token(tokenPath, allowsPipes: isTokenFromUser),
            identity: try Self.tls(certificate, authority: authority, allowsPipes: self.certificate != nil))
    }

    private static func token(_ path: String?, allowsPipes: Bool) throws(CommandError) -> AdminToken? {
        guard let path else { return nil }
        do throws(AdminTokenError) { return try AdminToken(file: path, allowsPipes: allowsPipes) } catch {
            throw CommandError(.failure, error.description)
        }
    }

    private static func tls(
        _ files: NodeCertificateFiles?, authority: String?, allowsPipes: Bool
    ) throws(CommandError) -> AdminClientTLS? {
        do throws(TLSError) {
            if let files { return try AdminClientTLS(files, allowsPipes: allowsPipes) }
            guard let authority else { return nil }
            return try AdminClientTLS(authority: authority)
        } catch {
            throw CommandError(.failure, error.description)
        }
    }
}
