import Model
import Posix

extension SchemaField where Value == BackendHTTP2Settings {
    static var backendHTTP2: SchemaField {
        .optional(
            "http2", .backendHTTP2, default: .standard, parts: .allowed,
            "Settings for HTTP/2 connections to the backends."
        )
    }
}

extension Schema where Value == BackendHTTP2Settings {
    fileprivate static let backendHTTP2 = object(
        .optional(
            "streamsPerConnection", .integer(1...HTTP2Limits.maxStreamsPerConnection),
            default: Value.standard.streamsPerConnection, parts: .allowed,
            "Maximum concurrent requests on one connection, even if the backend allows more."),
        .optional(
            "streamWindowBytes", .size(Value.initialStreamWindowBytes...HTTP2Limits.maxStreamWindowBytes),
            default: Value.standard.streamWindowBytes, parts: .allowed,
            "Size to which the flow-control window of a response grows if the backend is far away."),
        pingInterval, pingTimeout, make: BackendHTTP2Settings.init)

    private static var pingInterval: SchemaField<Nanoseconds> {
        .optional(
            "pingInterval", .duration(from: .milliseconds(100), to: .seconds(7200)),
            default: Value.standard.pingInterval, parts: .allowed,
            "How long a connection with requests in flight may be silent before it is checked.")
    }

    private static var pingTimeout: SchemaField<Nanoseconds> {
        .optional(
            "pingTimeout", .duration(from: .milliseconds(100), to: .seconds(600)), default: Value.standard.pingTimeout,
            parts: .allowed,
            "How long to wait for the reply to a PING before new requests use another connection. "
                + "If TCP gets no acknowledgement either, the connection is closed.")
    }
}
