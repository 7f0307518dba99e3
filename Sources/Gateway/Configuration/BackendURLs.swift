import HTTP
import Model
import Posix

extension HTTPURL {
    /// Parses a URL that stands for a backend, and so has only a scheme, a host and a port.
    init(backend text: String) throws(SchemaValueError) {
        guard let url = HTTPURL(text, allowingTrailingDot: true), !text.contains("#") else {
            if text.contains("@") {
                throw SchemaValueError(
                    message: "the URL of a backend cannot have a user or password",
                    hint: "set Authorization in the route's requestHeaders")
            }
            throw SchemaValueError(message: "\(quoted(text)) is not the URL of a backend", hint: Self.hint(for: text))
        }
        guard url.target == "/" else {
            let path = String(url.target.prefix { $0 != "?" })
            throw SchemaValueError(
                message: "the URL of a backend cannot have a path or query",
                hint: "use \(quoted(url.origin)), and set rewrite: \(quoted(path)) on the route")
        }
        self = url
    }

    private static func hint(for text: String) -> String {
        if let socket = text.firstRange(of: "unix:") {
            let path = text[socket.upperBound...].drop { $0 == "/" }.prefix { $0 != ":" }
            return "write a socket as \(quoted("unix:/\(path)"))"
        }
        return switch text.prefix(while: { $0 != ":" }).lowercased() {
        case "h2c", "h2", "grpc", "grpcs": "use http:// or https:// in an upstream with protocol: \"http2\""
        case "ws", "wss": "use http:// or https://; WebSockets need no setting"
        default: "use a URL such as \"http://192.0.2.10:8080\" or \"https://app.internal\""
        }
    }

    private var origin: String { String(description.dropLast(target.count)) }

    /// The name of the implicit upstream of this backend. Every spelling of the backend gives the same name.
    var upstreamName: String { (isHTTPS ? "https://" : "") + hostPort.description }
}

extension JSON5Value {
    /// The text of a string that is written as a URL, even an invalid one.
    var urlText: String? { string.flatMap { $0.contains("://") ? $0 : nil } }

    /// The address of an element of `backends`, in either of its forms.
    var backendAddress: JSON5Value { self["address"] ?? self }
}

/// Replaces the URLs among the backends of a gateway file by addresses and `tls` before the schema reads it, and checks
/// the URLs in routes that would mean something else in nginx.
enum BackendURLs {
    static func resolve(_ file: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        let upstreams = file["upstreams"]?.elements
        let names = Set(upstreams?.compactMap { $0["name"]?.string } ?? [])
        reader.inside(key: "routes") { reader in
            for (index, route) in (file["routes"]?.elements ?? []).enumerated() {
                reader.inside(index: index) { check(route, upstreams: names, &$0) }
            }
        }
        guard let upstreams else { return file }
        let resolved = reader.inside(key: "upstreams") { reader in
            upstreams.enumerated().map { index, upstream in
                reader.inside(index: index) { resolve(upstream: upstream, &$0) }
            }
        }
        return file.setting("upstreams", to: .array(resolved))
    }

    private static func check(_ route: JSON5Value, upstreams: Set<String>, _ reader: inout SchemaReadingContext) {
        guard let node = route["upstream"], let text = node.urlText, let url = try? HTTPURL(backend: text) else {
            return
        }
        let authority = String(text.drop { $0 != "/" }.filter { $0 != "/" })
        let paths = route["path"]?.listElements ?? []
        reader.inside(key: "upstream") { reader in
            if upstreams.contains(authority) {
                reader.report(
                    at: node.offset, "\(quoted(authority)) could be the upstream or a DNS name",
                    "use \(quoted(authority)) for the upstream, or \(quoted(url.upstreamName)) for the DNS name")
            } else if text.hasSuffix("/"), route["rewrite"] == nil, paths.contains(where: { $0.string != "/" }) {
                reader.warn(
                    at: node.offset, "unlike in nginx, the final slash does not strip the route's path",
                    "add rewrite: \"/\" to strip it, or omit the slash")
            }
        }
    }

    private static func resolve(upstream: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard var backends = upstream["backends"]?.elements else { return upstream }
        let urls = backends.map { $0.backendAddress.urlText }
        guard urls.contains(where: { $0 != nil }) else { return upstream }
        let hasTLSKey = upstream["tls"] != nil
        let usesTLS = hasTLSKey || upstream.impliesBackendTLS
        reader.inside(key: "backends") { reader in
            for (index, backend) in backends.enumerated() {
                reader.inside(index: index) { reader in
                    guard let text = urls[index] else {
                        if usesTLS && !hasTLSKey { reportMixedSchemes(at: backend, &reader) }
                        return
                    }
                    // The address schema reports an invalid URL.
                    guard let url = try? HTTPURL(backend: text) else { return }
                    if usesTLS && !url.isHTTPS { reportMixedSchemes(at: backend, &reader) }
                    let address = JSON5Value.Content.string(url.hostPort.description)
                    backends[index].content =
                        backend.string == nil ? backend.setting("address", to: address).content : address
                }
            }
        }
        let resolved = upstream.setting("backends", to: .array(backends))
        return usesTLS && !hasTLSKey ? resolved.setting("tls", to: .object([])) : resolved
    }

    private static func reportMixedSchemes(at backend: JSON5Value, _ reader: inout SchemaReadingContext) {
        reader.report(
            at: backend.offset, "the upstream uses TLS, but this backend is not an https URL",
            "use https:// for all of its backends, or move this one to another upstream")
    }
}

extension JSON5Value {
    /// Whether an `https` URL is among the backends of this upstream.
    var impliesBackendTLS: Bool {
        self["backends"]?.listElements.contains { $0.backendAddress.string.flatMap { HTTPURL($0) }?.isHTTPS == true }
            == true
    }

    /// Returns this object with a new value for `key`. A key that is added takes the object's source position.
    func setting(_ key: String, to content: Content) -> JSON5Value {
        guard case .object(var members) = self.content else { return self }
        if let index = members.firstIndex(where: { $0.key == key }) {
            members[index].value.content = content
        } else {
            members.append(JSON5Member(implied: key, JSON5Value(content: content, offset: offset, end: end)))
        }
        return JSON5Value(content: .object(members), offset: offset, end: end)
    }
}
