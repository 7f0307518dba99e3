import HTTP
import Model
import Posix

/// Reads a kubeconfig file with the meaning that it has for kubectl.
enum Kubeconfig {
    /// The ways to authenticate that gwnode lacks. Ignoring them would send requests as another user.
    private static let unsupportedUserKeys = ["exec", "auth-provider", "username", "as", "as-uid", "as-groups"]

    /// The settings of one cluster or user.
    private struct Section {
        let value: JSONValue
        let file: String

        /// Programs write an unset key as null or with an empty value.
        func has(_ key: String) -> Bool { ![.null, .string(""), .array([])].contains(value[key] ?? .null) }

        subscript(key: String) -> String? { has(key) ? value[key]?.string : nil }

        func contents(ofFileAt key: String) throws(KubernetesError) -> [UInt8]? {
            guard let path = self[key] else { return nil }
            return try KubernetesAccess.read(resolve(path, relativeTo: file))
        }

        /// Returns what is embedded as `KEY-data`, or else the contents of the file that `key` names.
        func pem(_ key: String) throws(KubernetesError) -> [UInt8]? {
            guard let text = self["\(key)-data"] else { return try contents(ofFileAt: key) }
            guard text != "DATA+OMITTED", let bytes = Base64.standard.decode(text.utf8.filter { $0 > 0x20 }) else {
                throw KubernetesError(
                    "\(key)-data is omitted or not Base64; `kubectl config view` needs --raw to write it")
            }
            return bytes
        }
    }

    static func access(_ settings: KubeconfigSettings) throws(KubernetesError) -> KubernetesAccess {
        let bytes = try KubernetesAccess.read(settings.path)
        do throws(KubernetesError) {
            let root = Section(value: try JSONValue(yaml: bytes), file: settings.path)
            let contexts = names(of: "context", in: root)
            guard let name = settings.context ?? root["current-context"] ?? (contexts.count == 1 ? contexts[0] : nil)
            else {
                throw KubernetesError(
                    contexts.isEmpty
                        ? "it has no contexts, so it is not a complete kubeconfig"
                        : "it has no current-context; set kubernetes.context in the node file")
            }
            let context = try section("context", named: name, in: root)
            var user = Section(value: .null, file: settings.path)
            if let name = context["user"] { user = try section("user", named: name, in: root) }
            return try access(try section("cluster", named: context["cluster"] ?? "", in: root), user)
        } catch { throw KubernetesError("\(settings.path): \(error)") }
    }

    private static func names(of kind: String, in root: Section) -> [String] {
        (root.value["\(kind)s"]?.elements ?? []).map { $0["name"]?.string ?? "" }
    }

    private static func section(_ kind: String, named name: String, in root: Section) throws(KubernetesError) -> Section
    {
        guard let entry = root.value["\(kind)s"]?.elements.first(where: { $0["name"]?.string == name }) else {
            let others = names(of: kind, in: root).prefix(5).map(quoted).joined(separator: ", ")
            throw KubernetesError("it has no \(kind) \(quoted(name))\(others.isEmpty ? "" : ", only \(others)")")
        }
        return Section(value: entry[kind] ?? .null, file: root.file)
    }

    private static func access(_ cluster: Section, _ user: Section) throws(KubernetesError) -> KubernetesAccess {
        if let key = unsupportedUserKeys.first(where: user.has) {
            throw KubernetesError(
                "its user has \(quoted(key)), which gwnode does not support; use a service account's token, as token "
                    + "or tokenFile, or a client certificate")
        }
        guard let server = cluster["server"].flatMap({ HTTPURL($0) }),
            !server.target.contains("?")
        else { throw KubernetesError("the cluster's server is not a URL such as https://10.0.0.21:6443") }
        let authority = try cluster.pem("certificate-authority")
        let skipsVerification = ["true", "yes", "on"].contains(cluster["insecure-skip-tls-verify"]?.lowercased())
        if skipsVerification, authority != nil {
            throw KubernetesError("the cluster has both a CA and insecure-skip-tls-verify; remove the latter")
        }
        let (chain, key) = (try user.pem("client-certificate"), try user.pem("client-key"))
        guard (chain == nil) == (key == nil) else {
            throw KubernetesError("its user needs both client-certificate and client-key")
        }
        var access = try KubernetesAccess(
            server: server, authority: authority, verifiesCertificate: !skipsVerification,
            identity: chain.flatMap { chain in key.map { (chain, $0) } },
            token: try user.contents(ofFileAt: "tokenFile") ?? user["token"].map { Array($0.utf8) })
        access.serverName = cluster["tls-server-name"]
        if let proxy = cluster["proxy-url"] {
            guard proxy.hasPrefix("http://"), server.isHTTPS else {
                throw KubernetesError("proxy-url must start with http://, and the server with https://")
            }
            access.proxy = OutboundProxy(proxy)
        }
        return access
    }
}
