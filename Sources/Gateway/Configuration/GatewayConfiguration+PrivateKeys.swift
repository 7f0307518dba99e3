import Model
import TLS

extension Schema where Value == GatewayConfiguration {
    /// Tells the routes with files which of them hold the private keys of listeners and upstreams.
    var withholdingPrivateKeys: Schema {
        Schema(shape, write: write) { node, reader in read(node, &reader)?.withholdingPrivateKeys }
    }
}

extension GatewayConfiguration {
    fileprivate var withholdingPrivateKeys: GatewayConfiguration {
        let roots: Set<String> = Set(fileRoots.keys)
        if roots.isEmpty { return self }
        let servers: [TLSServerSettings] = listeners.compactMap(\.tls?.settings)
        let clientKeys: [String] = upstreams.flatMap(\.tlsSettings).compactMap(\.settings.certificate?.key)
        let keys: [String: Set<[UInt8]>] = Self.paths(
            servers.flatMap(\.certificates).map(\.key) + clientKeys, below: roots)
        let directories: [String: Set<[UInt8]>] = Self.paths(servers.compactMap(\.certificateDirectory), below: roots)
        if keys.isEmpty, directories.isEmpty { return self }
        var result: GatewayConfiguration = self
        result.routes = routes.map { route in
            guard var files = route.files else { return route }
            files.privateKeys = keys[files.root] ?? []
            files.certificateDirectories = directories[files.root] ?? []
            var route: Route = route
            if route.filesFirst == nil { route.action = .files(files) } else { route.filesFirst = files }
            return route
        }
        return result
    }

    /// Returns the relative form of the paths that lie in each root.
    private static func paths(_ paths: [String], below roots: Set<String>) -> [String: Set<[UInt8]>] {
        var found: [String: Set<[UInt8]>] = [:]
        for path in paths where path.hasPrefix("/") {
            let names: [Substring] = path.split(separator: "/").filter { $0 != "." }
            for depth in 0...names.count {
                let root: String = "/" + names[..<depth].joined(separator: "/")
                guard roots.contains(root) else { continue }
                found[root, default: []].insert(Array(names[depth...].joined(separator: "/").utf8))
            }
        }
        return found
    }
}
