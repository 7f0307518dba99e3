import HTTP
import Model
import Posix

/// The values of a health check's `type` key.
private enum HealthCheckKind: String, CaseIterable {
    case tcp
    case http
    case grpc
    case none
}

extension Schema where Value == HealthCheck? {
    static let healthCheck = tagged("type", default: HealthCheckKind.tcp) { kind in
        switch kind {
        case .tcp: tcp
        case .http: http
        case .grpc: grpc
        case .none: Schema.object(kindField, make: { _ in nil })
        }
    }.orShorthand(Schema<String>.requestTarget.shape) { path in
        let http = JSON5Value(content: .string(HealthCheckKind.http.rawValue), offset: path.offset, end: path.end)
        return [JSON5Member(implied: "type", http), JSON5Member(implied: "path", path)]
    }

    private static let tcp = Schema.object(
        kindField, interval, timeout, rise, fall,
        make: { _, interval, timeout, rise, fall in
            HealthCheck(probe: .tcp, interval: interval, timeout: timeout, rise: rise, fall: fall)
        }
    ).requiringTimeoutWithinInterval

    private static let http = Schema.object(
        kindField, interval, timeout, rise, fall,
        .optional("path", .requestTarget, default: defaultProbe.path, "Path and query of the health check request."),
        .optional(
            "host", .hostField,
            "Host header of the request. Default: tls.serverName, otherwise the backend's DNS name or address."),
        .optional("statuses", .statuses, default: defaultProbe.statuses, "Status codes that count as healthy."),
        make: { _, interval, timeout, rise, fall, path, host, statuses in
            let probe = HealthCheck.HTTPProbe(path: path, host: host, statuses: statuses)
            return HealthCheck(probe: .http(probe), interval: interval, timeout: timeout, rise: rise, fall: fall)
        }
    ).requiringTimeoutWithinInterval

    private static let grpc = Schema.object(
        kindField, interval, timeout, rise, fall,
        .optional(
            "service", .grpcServiceName, default: "",
            "Name of the gRPC service to check, such as \"shop.Orders\". Default: the server as a whole."),
        make: { _, interval, timeout, rise, fall, service in
            let probe = HealthCheck.GRPCProbe(service: service)
            return HealthCheck(probe: .grpc(probe), interval: interval, timeout: timeout, rise: rise, fall: fall)
        }
    ).requiringTimeoutWithinInterval.requiring(.second)

    private static let defaultProbe = HealthCheck.HTTPProbe()

    private static var kindField: SchemaField<HealthCheckKind> {
        .optional(
            "type", .choice, default: .tcp,
            "Type of health check. \"tcp\": open a connection. \"http\": send a GET request. "
                + "\"grpc\": call the gRPC health service. \"none\": disable health checks."
        )
    }

    private static var interval: SchemaField<Nanoseconds> {
        .optional(
            "interval", .duration(from: .milliseconds(50), to: .seconds(3600)), default: HealthCheck.standard.interval,
            "Time between the starts of two health checks.")
    }

    private static var timeout: SchemaField<Nanoseconds> {
        .optional(
            "timeout", .duration(from: .milliseconds(10), to: .seconds(60)), default: HealthCheck.standard.timeout,
            "Timeout for one health check. Must not exceed interval.")
    }

    private static var rise: SchemaField<Int> {
        .optional(
            "rise", .integer(1...100), default: HealthCheck.standard.rise,
            "Number of consecutive successful checks that mark a backend up again.")
    }

    private static var fall: SchemaField<Int> {
        .optional(
            "fall", .integer(1...100), default: HealthCheck.standard.fall,
            "Number of consecutive failed checks that mark a backend down.")
    }

    /// Returns a schema whose values can only be applied once all nodes support feature level `level`, because older
    /// gwnode versions cannot read them.
    private func requiring(_ level: FeatureLevel) -> Schema {
        Schema(shape, write: write) { node, reader in
            reader.requireLevel(level)
            return self.read(node, &reader)
        }
    }

    private var requiringTimeoutWithinInterval: Schema {
        rule(
            at: "timeout", { $0.map { $0.timeout <= $0.interval } ?? true },
            message: "longer than the interval", hint: "use at most the interval")
    }
}

extension Schema where Value == String {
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
