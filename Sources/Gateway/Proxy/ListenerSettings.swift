import Posix
import TLS

/// How the clients of one listener are served.
package final class ListenerSettings: @unchecked Sendable {
    /// By which routes know the listener; 0 for one without a name.
    let name: UInt64
    /// Nil: their connections are plain.
    let server: TLSServer?
    /// Whole field lines that every answer has in addition.
    let addedFields: UnsafeRawBufferPointer
    /// Every request is answered with the same place at this port by HTTPS; 0: requests are served.
    let redirectPort: UInt16
    /// The only peers that may connect, each of which says first whose connection it is; empty: anybody connects.
    let proxies: [IPNetwork]
    /// Their clients may speak HTTP/2: with TLS where the handshake agrees on it, without it by beginning so.
    let takesHTTP2: Bool

    package init(
        name: String = "", server: TLSServer? = nil, addedFields: String = "", redirectPort: UInt16 = 0,
        proxies: [IPNetwork] = [], takesHTTP2: Bool = false
    ) {
        self.name = name.isEmpty ? 0 : StableHash.hash(name)
        self.server = server
        self.redirectPort = redirectPort
        self.proxies = proxies
        self.takesHTTP2 = server?.speaksHTTP2 ?? takesHTTP2
        self.addedFields = UnsafeRawBufferPointer(copied(Array(addedFields.utf8)))
    }

    deinit { addedFields.deallocate() }

    package static let plain = ListenerSettings()

    /// Whether another node can go on with a connection by what its socket alone says.
    var arePortable: Bool { server == nil && proxies.isEmpty }

    func believe(_ peer: IPAddress) -> Bool { proxies.isEmpty || proxies.contains { $0.contains(peer) } }
}

/// The settings of all listeners, by where they listen.
package struct ListenerSettingsPlan: Sendable {
    /// Nil for a listener that must not serve, because it can not be secured.
    private var addresses: [SocketAddress: ListenerSettings?] = [:]
    private var ports: [UInt16: ListenerSettings?] = [:]

    package init() {}

    /// Of an address that a node has for a listener by itself.
    package mutating func set(_ settings: ListenerSettings?, at address: SocketAddress) {
        addresses.updateValue(settings, forKey: address)
    }

    /// Of a port on any other address.
    package mutating func set(_ settings: ListenerSettings?, port: UInt16) { ports.updateValue(settings, forKey: port) }

    package func settings(at address: SocketAddress) -> ListenerSettings? {
        if let own = addresses[address] { return own }
        if let port = ports[address.port] { return port }
        return .plain
    }
}
