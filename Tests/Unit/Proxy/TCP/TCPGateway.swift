import HTTP
import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// A worker pool with one listener that forwards TCP.
struct TCPGateway {
    let base: TestGateway
    let address: SocketAddress

    init(
        _ configuration: GatewayConfiguration, engine: IOEngineKind = .auto, options: DataPlaneOptions? = nil,
        tls: TLSServerContext? = nil, securities: UpstreamTLSClientTable = .none
    ) throws {
        base = try TestGateway(
            configuration, options: options ?? DataPlaneOptions(limits: TestGateway.limits, engine: engine), pki: nil,
            securities: securities)
        var settings = ListenerSettingsMap()
        let sources = configuration.listeners[0].proxyProtocolSources
        settings.set(
            ListenerSettings(name: "tcp", tlsServer: tls, proxyProtocolSources: sources, forwardsTCP: true), port: 0)
        base.pool.setSettings(settings)
        address = try base.pool.addListener(SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: 0)).1
    }

    init(_ backend: TestBackend, engine: IOEngineKind = .auto) throws {
        try self.init(Self.configuration([backend.address]), engine: engine)
    }

    /// Forwards to the upstream `main`.
    static func configuration(_ backends: [SocketAddress]) -> GatewayConfiguration {
        var configuration = TestGateway.configuration(backends)
        configuration.listeners = [Listener(name: "tcp", port: 1, forwarding: TCPForwarding(.upstream("main")))]
        return configuration
    }

    func connect(receiveBuffer: Int32? = nil) throws -> TestSocket {
        try TestSocket(to: address, receiveBuffer: receiveBuffer)
    }

    var stats: TCPListenerStats { base.registry.stats(tcpListener: "tcp") ?? TCPListenerStats() }

    func hasEnded(_ reason: TunnelEndReason, count: UInt64 = 1) -> Bool { base.wait { stats.ended[reason] == count } }

    /// Whether the gateway resets a new connection. The reset may arrive before `connect` returns.
    func resets(after bytes: [UInt8] = []) -> Bool {
        guard let client = try? connect() else { return true }
        do {
            try client.send(bytes)
            _ = try client.readToEnd()
            return false
        } catch {
            return error as? TestSocket.TransferError == .reset
        }
    }
}

extension TestBackend {
    /// A backend that sends `greeting`, and then echoes lines until the client half-closes.
    static func echoing(after greeting: String = "", tls: TLSServerContext? = nil) throws -> TestBackend {
        try TestBackend(tls: tls) { socket, _ in
            if !greeting.isEmpty { try socket.send(greeting) }
            while true { try socket.send(try socket.readBytes(through: "\n")) }
        }
    }
}

extension TestSocket {
    func readLine() throws -> String { String(decoding: try readBytes(through: "\n").dropLast(), as: UTF8.self) }

    func exchange(_ line: String) throws -> String {
        try send(line + "\n")
        return try readLine()
    }
}
