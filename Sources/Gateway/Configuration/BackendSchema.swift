import HTTP
import Model
import Posix

extension Schema where Value == BackendEntry {
    static let backend = entry(.optional("weight", .weight, default: 1, parts: .allowed, weightDocumentation))

    /// The schema of a backend with a required weight, so that the operator cannot forget one.
    static let explicitlyWeightedBackend = entry(
        .required("weight", .weight, parts: .allowed, "\(weightDocumentation) Required unless service is set."))

    private static func entry(_ weight: SchemaField<Int>) -> Schema {
        let addressSchema = object(.address, weight, .backup, make: makeEntry)
        let socket = object(
            .socketAddress, weight, .backup, make: { .address(Backend(socket: $0, weight: $1, isBackup: $2)) })
        let service = object(.service, .backup, make: { .name(BackendDNSName(service: $0, isBackup: $1)) })
        let kubernetes = object(
            .kubernetesService, weight, .backup,
            make: { .kubernetes(KubernetesBackend(service: $0, weight: $1, isBackup: $2)) })
        // The configuration reference documents all kinds of backends as a single object, although each has only some
        // of its keys.
        let fields = [
            SchemaField<HostPort>.address.shape, SchemaField<String>.service.shape,
            SchemaField<KubernetesServicePort>.kubernetesService.shape, weight.shape,
            SchemaField<Bool>.backup.shape,
        ].map { field in
            var field = field
            field.isRequired = false
            return field
        }
        let combined = Schema(.object(fields), write: { _ in "{}" }) { node, reader in
            if node.member("kubernetes") != nil { return kubernetes.read(node, &reader) }
            if node["address"]?.namesUnixSocket == true { return socket.read(node, &reader) }
            return node.member("service") == nil ? addressSchema.read(node, &reader) : service.read(node, &reader)
        }
        return combined.orShorthand(Schema<HostPort>.backendAddress.shape) { [JSON5Member(implied: "address", $0)] }
    }

    @Sendable private static func makeEntry(_ hostPort: HostPort, _ weight: Int, _ isBackup: Bool)
        -> BackendEntry
    {
        if let address = hostPort.numericAddress {
            return .address(Backend(address: address, weight: weight, isBackup: isBackup))
        }
        return .name(BackendDNSName(host: hostPort.host, port: hostPort.port, weight: weight, isBackup: isBackup))
    }

    private static let weightDocumentation =
        "Share of requests relative to the other backends. For a DNS name or Service, each address gets it. "
        + "To stop sending requests, drain or disable the backend."
}

extension Schema where Value == HostPort {
    /// The schema of a backend address: an IP address or DNS name with a non-zero port.
    static var backendAddress: Schema {
        let expected =
            "an address and port such as \"192.0.2.10:8080\", \"[2001:db8::10]:8080\" or \"app.internal:8080\""
        return text(expected) { text throws(SchemaValueError) in
            if text.contains("://") { return try HTTPURL(backend: text).hostPort }
            guard let parsed = HostPort(parsing: text, allowingTrailingDot: true) else {
                throw SchemaValueError(message: "\(quoted(text)) is not an address and port", hint: "use \(expected)")
            }
            return parsed
        }
    }
}

extension Schema where Value == String {
    /// The schema of an SRV service name (RFC 2782).
    fileprivate static var serviceName: Schema {
        let expected = "a service such as \"_http._tcp.app.internal\" or \"app.service.consul\""
        return text(expected) { text throws(SchemaValueError) in
            guard isHostName(withoutTrailingDot(text)),
                Self.hasServiceAndProtocol(text) || !BackendDNSName(service: text).serverName.isEmpty
            else {
                throw SchemaValueError(message: "\(quoted(text)) is not an SRV service name", hint: "use \(expected)")
            }
            return text.lowercased()
        }
    }

    private static func hasServiceAndProtocol(_ name: String) -> Bool {
        let labels = name.split(separator: ".")
        return labels.count > 2 && labels[..<2].allSatisfy { $0.hasPrefix("_") }
    }
}

extension SchemaField where Value == HostPort {
    fileprivate static var address: SchemaField {
        .required(
            "address", .backendAddress.distinct(), parts: .within([.backends]),
            "IP address or DNS name with a port, URL, or Unix socket such as \"unix:/run/app.sock\". "
                + "Each address of a DNS name becomes a backend.")
    }
}

extension SchemaField where Value == String {
    fileprivate static var service: SchemaField {
        .required(
            "service", .serviceName.distinct(), parts: .within([.backends]),
            "SRV name to use instead of address. The SRV records supply the hosts, ports and weights. "
                + "Records with the lowest priority value get the requests; the others are backups."
        )
    }
}

extension SchemaField where Value == Bool {
    fileprivate static var backup: SchemaField {
        .optional(
            "backup", .boolean, default: false, parts: .allowed,
            "Send new clients here only if no regular backend is available.")
    }
}

extension Schema where Value == Int {
    fileprivate static var weight: Schema { integer(GatewayLimits.backendWeights) }
}
