import HTTP
import Model
import Posix
import TLS

/// The values of a health check's `type` key.
private enum HealthCheckKind: String, CaseIterable {
    case tcp
    case http
    case grpc
    case mysql
    case postgresql
    case program
    case none
}

extension Schema where Value == HealthCheck? {
    static let healthCheck = tagged("type", default: HealthCheckKind.tcp) { kind in
        switch kind {
        case .tcp: tcp
        case .http: http
        case .grpc: grpc
        case .mysql: mysql
        case .postgresql: postgresql
        case .program: program
        case .none: Schema.object(kindField, make: { _ in nil })
        }
    }.orShorthand(Schema<String>.requestTarget.shape) { path in
        let http = JSON5Value(content: .string(HealthCheckKind.http.rawValue), offset: path.offset, end: path.end)
        return [JSON5Member(implied: "type", http), JSON5Member(implied: "path", path)]
    }

    private static let tcp = check(
        SchemaFieldGroup(.healthCheckSend, .healthCheckExpect) { (send: HealthCheck.Payload?, expect: [UInt8]?) in
            send == nil && expect == nil ? .tcp : .sendExpect(.init(send: send ?? .binary([]), expect: expect ?? []))
        })

    private static let http = check(HTTPHealthCheckSchema.group, defaults: .application)
        .rule(
            at: "expect", { !HTTPHealthCheckSchema.expectsBodyOfHEAD($0) },
            message: "the response to HEAD has no body", hint: "use the method \"GET\"")

    private static let grpc = check(
        SchemaFieldGroup(service) { .grpc(HealthCheck.GRPCProbe(service: $0)) }, defaults: .application
    )

    private static let mysql = check(SchemaFieldGroup(mysqlUser) { .mysql(user: $0) })

    private static let postgresql = check(
        SchemaFieldGroup(postgresqlUser, database) { .postgresql(user: $0, database: $1) }
    ).withoutTLS

    private static let program = check(
        SchemaFieldGroup(programName) { .program($0) }, defaults: HealthCheck(timeout: .seconds(5))
    ).withoutTLS

    private var withoutTLS: Schema {
        rule(
            at: "tls", { $0?.tls == nil }, message: "this type of check cannot negotiate TLS",
            hint: "remove it; a program can make its own TLS connections")
    }

    private static func check(
        _ probe: SchemaFieldGroup<HealthCheck.Probe>, defaults: HealthCheck = .standard
    ) -> Schema {
        let (timeout, fall) = (timeout(default: defaults.timeout), fall(default: defaults.fall))
        let common = SchemaFieldGroup<HealthCheck>(kindField, interval, timeout, rise, fall, port, tls, lastResort) {
            _, interval, timeout, rise, fall, port, security, lastResort in
            var check = HealthCheck(
                interval: interval, timeout: timeout, rise: rise, fall: fall, port: port, security: security)
            check.allowsLastResort = lastResort
            return check
        }
        let object = Schema.object(of: common, probe) { (common: HealthCheck, probe: HealthCheck.Probe) in
            var check = common
            check.probe = probe
            return check
        }
        return Schema(object.shape, write: object.write) { node, reader in
            guard case var check?? = object.read(node, &reader) else { return nil }
            if check.timeout == defaults.timeout { check.lateAfter = defaults.lateAfter }
            return check
        }
    }

    private static var mysqlUser: SchemaField<String> {
        .required("user", .databaseName, parts: .allowed, "User without a password that must be able to log in.")
            .example("\"gwnode\"")
    }

    private static var postgresqlUser: SchemaField<String> {
        .optional(
            "user", .databaseName, default: "postgres", parts: .allowed,
            "User to name. The check does not need to log in.")
    }

    private static var database: SchemaField<String> {
        .optional("database", .databaseName, default: "postgres", parts: .allowed, "Database to name.")
    }

    private static var programName: SchemaField<String> {
        .required("name", .name, parts: .within([.programs]), "Name of a program in the node file's checks.").example(
            "\"galera\"")
    }

    private static var service: SchemaField<String> {
        .optional(
            "service", .grpcServiceName, default: "", parts: .allowed,
            "Name of the gRPC service to check, such as \"shop.Orders\". Default: the server as a whole.")
    }

    private static var port: SchemaField<UInt16?> {
        .optional(
            "port", Schema<UInt16>.port, parts: .allowed,
            "Port to check. The upstream's tls, proxyProtocol and protocol do not apply to it. "
                + "Default: the backend's port."
        ).example("8008")
    }

    private static var tls: SchemaField<HealthCheck.Security?> {
        let security = Schema<TLSClientSettings>.upstreamTLS.map { HealthCheck.Security.tls($0) }
            .orShorthand(.boolean) { $0 ? .tls(TLSClientSettings()) : .plain }
        return .optional(
            "tls", security, parts: .allowed,
            "TLS for health checks, with the same keys as the upstream's tls. Default: the upstream's, unless port is set."
        ).documentedElsewhere.example("{ authority: \"/etc/gwnode/backends-ca.crt\" }")
    }

    private static var lastResort: SchemaField<Bool> {
        .optional(
            "lastResort", .boolean, default: true, parts: .allowed,
            "While all backends are down, try those whose checks got no response. false: never use a backend that is down. "
                + "If a listener forwards TCP to the upstream, the default is false for a check with port or a program."
        )
    }

    private static var kindField: SchemaField<HealthCheckKind> {
        .optional(
            "type", .choice, default: .tcp, parts: .allowed,
            "Type of health check. \"tcp\": open a connection, and optionally send and expect bytes. "
                + "\"http\": send a request. \"grpc\": call the gRPC health service. "
                + "\"mysql\": log in. \"postgresql\": ask for a session. \"program\": run a program. "
                + "\"none\": disable health checks."
        )
    }

    private static var interval: SchemaField<Nanoseconds> {
        .optional(
            "interval", .duration(from: .milliseconds(50), to: .seconds(3600)), default: HealthCheck.standard.interval,
            parts: .allowed,
            "Time between the starts of two health checks.")
    }

    private static func timeout(default value: Nanoseconds) -> SchemaField<Nanoseconds> {
        .optional(
            "timeout", .duration(from: .milliseconds(10), to: .seconds(60)), default: value, parts: .allowed,
            "Timeout for one health check. The next one waits for its end.")
    }

    private static var rise: SchemaField<Int> {
        .optional(
            "rise", .integer(1...100), default: HealthCheck.standard.rise, parts: .allowed,
            "Number of consecutive successful checks that mark a backend up again.")
    }

    private static func fall(default value: Int) -> SchemaField<Int> {
        .optional(
            "fall", .integer(1...100), default: value, parts: .allowed,
            "Number of consecutive failed checks that mark a backend down.")
    }
}

extension Schema where Value == String {
    fileprivate static var databaseName: Schema {
        let expected = "a string of 1 to 128 bytes without control characters"
        return text(expected) { text throws(SchemaValueError) in
            guard 1...128 ~= text.utf8.count, text.utf8.allSatisfy({ $0 >= 0x20 }) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a name", hint: "use \(expected)")
            }
            return text
        }
    }

    fileprivate static var grpcServiceName: Schema {
        let expected = "the name of a gRPC service, up to 100 letters, digits, \"_\" or \".\""
        return text(expected) { text throws(SchemaValueError) in
            let isName = text.utf8.allSatisfy {
                0x61...0x7a ~= $0 | 0x20 || 0x30...0x39 ~= $0 || $0 == 0x5f || $0 == 0x2e
            }
            guard isName, text.utf8.count <= 100 else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is not the name of a gRPC service", hint: "use \(expected)")
            }
            return text
        }
    }
}
