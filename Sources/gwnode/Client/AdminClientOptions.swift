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
    private var addresses: [AdminAddress]?
    /// The path of the node file given with `--config`.
    private var configPath: String?
    /// The path given with `--token-file`.
    private var tokenPath: String?
    /// The TLS client files given with `--ca`, `--certificate` and `--key`.
    private var certificate: NodeCertificateFiles?
    /// The path given with `--ca` if there is no client certificate.
    private var authority: String?

    package init(addresses: [AdminAddress]?, configPath: String?) {
        (self.addresses, self.configPath) = (addresses, configPath)
    }

    /// - Parameter endpoints: The option that lists the endpoints.
    init(_ arguments: ParsedArguments, endpoints: String = "--admin") throws(UsageError) {
        (configPath, tokenPath) = (arguments.value("--config"), arguments.value("--token-file"))
        switch (arguments.value("--ca"), arguments.value("--certificate"), arguments.value("--key")) {
        case (let authority, nil, nil): self.authority = authority
        case (let authority?, let certificate?, let key?):
            self.certificate = NodeCertificateFiles(authority: authority, certificate: certificate, key: key)
        case _: throw UsageError("--certificate and --key must be used together, and with --ca")
        }
        try arguments.refuse(endpoints, with: "--config")
        if let list = arguments.value(endpoints) { addresses = try Self.addresses(list, source: endpoints) }
    }

    /// The admin socket of a node that `gwnode init` or `gwnode join` has set up.
    static let serviceSocket = "/run/gwnode/admin.sock"

    /// The socket of this machine's service, also while it is stopped. Nil if there is no service, or it uses a port.
    static var socketOfService: AdminAddress? {
        if access(serviceSocket, F_OK) == 0 { return .unix(path: serviceSocket) }
        guard let node: NodeConfiguration = try? NodeConfiguration(file: ServiceEnvironment.nodeFile),
            case .unix = node.admin
        else { return nil }
        return node.admin
    }

    /// The socket of this machine's service, or else the endpoints of the demo. Those are no fallback for the socket,
    /// because any local user can listen on them, and would get the command's secrets and token.
    private static var defaultAddresses: [AdminAddress] {
        socketOfService.map { [$0] } ?? (UInt16(8091)...8093).map { .tcp(HostPort(host: "127.0.0.1", port: $0)) }
    }

    /// Parses a comma-separated list of `HOST:PORT` or `unix:PATH` endpoints. `source` names the option or environment
    /// variable in error messages.
    private static func addresses(_ list: String, source: String) throws(UsageError) -> [AdminAddress] {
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

    /// The node file, if the client's credentials are those that it names.
    var credentialsFile: String? { userTokenPath == nil && certificate == nil ? configPath : nil }

    private var userTokenPath: String? { tokenPath ?? Self.variable("GWNODE_TOKEN_FILE") }

    /// Returns an environment variable. An empty one counts as unset.
    private static func variable(_ name: String) -> String? {
        environmentVariable(name).flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Creates an admin API client with the endpoints to try, in order, and the credentials to present. The node file's
    /// token is used unless the user names another. With `singleNode`, exactly one endpoint must be selected, so that
    /// no other node can respond.
    func makeClient(singleNode: Bool = false, ignoresUserToken: Bool = false) throws(CommandError) -> ClusterAdminClient
    {
        var addresses = addresses ?? []
        var tokenPath = ignoresUserToken ? nil : userTokenPath
        var certificate = certificate
        let isTokenFromUser = tokenPath != nil
        let authority = authority ?? (configPath == nil ? Self.variable("GWNODE_CA_FILE") : nil)
        if let configPath {
            let node = try NodeConfiguration(file: configPath)
            // The data directory may hang, so it is read only when a name is needed.
            HostResolver.install { host in HostAddressCache(of: node).lookUp(host) }
            addresses = singleNode ? [node.admin] : Self.addresses(of: node)
            tokenPath = tokenPath ?? node.adminToken
            if node.adminTLS { certificate = certificate ?? node.certificate }
        } else if self.addresses == nil, let list = Self.variable("GWNODE_ADMIN") {
            do throws(UsageError) { addresses = try Self.addresses(list, source: "GWNODE_ADMIN") } catch {
                throw CommandError(.usage, error.description)
            }
        } else if self.addresses == nil {
            addresses = Self.defaultAddresses
        }
        if singleNode && addresses.count != 1 {
            if expectsLocalService, LocalService.isStopped { throw CommandError(.usage, LocalService.startAdvice) }
            throw CommandError(.usage, "this command needs one node; select it with --config FILE or --admin ADDRESS")
        }
        var client = ClusterAdminClient(
            addresses: addresses, token: try Self.token(tokenPath, allowsPipes: isTokenFromUser),
            identity: try Self.tls(certificate, authority: authority, allowsPipes: self.certificate != nil))
        client.expectsLocalService = expectsLocalService
        return client
    }

    private var expectsLocalService: Bool {
        if let configPath { return configPath == ServiceEnvironment.nodeFile }
        return addresses == nil && Self.variable("GWNODE_ADMIN") == nil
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

extension NodeConfiguration {
    init(file path: String) throws(CommandError) {
        let bytes = try CommandLineFileIO.readConfiguration(path, as: .node)
        do throws(ConfigurationProblems) { self = try .read(bytes, file: path) } catch {
            throw CommandError(.failure, lines: error.problems.map(\.description))
        }
    }
}
