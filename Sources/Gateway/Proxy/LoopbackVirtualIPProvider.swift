import Glibc
import Posix
import VirtualIP

/// A provider for virtual addresses in 127.0.0.0/8, which every Linux machine has, so holding one just means listening
/// on it. It needs no privileges and is meant for demos and tests on one machine.
package final class LoopbackVirtualIPProvider: VirtualIPProvider {
    /// Callbacks that open and close listeners in the worker pool. Both take effect before they return.
    package struct Listeners {
        package let open: (SocketAddress) throws(SystemError) -> ListenerID
        package let close: (ListenerID) -> Void

        package init(
            open: @escaping (SocketAddress) throws(SystemError) -> ListenerID, close: @escaping (ListenerID) -> Void
        ) {
            self.open = open
            self.close = close
        }

        package init(of pool: WorkerPool) {
            open = { address throws(SystemError) in try pool.addListener(address).0 }
            close = { pool.removeListener($0) }
        }
    }

    private let listeners: Listeners
    private var ports: [UInt16] = []
    private var openListeners: [SocketAddress: ListenerID] = [:]
    private var held: [IPAddress] = []

    package init(listeners: Listeners) { self.listeners = listeners }

    package var fence: VirtualIPFenceKind { .lease }
    package var hasCarrier: Bool { true }
    package var needsLeaseUpdates: Bool { false }

    /// Listens on all configured ports of `address`. Throws only if none can be opened, so that one port in use does
    /// not take down the others.
    package func claim(_ address: IPAddress, until end: Instant) throws(VirtualIPError) {
        guard address.isIPv4, address.isLoopback else {
            throw VirtualIPError(
                "\(address) is not in 127.0.0.0/8",
                hint: "use an address in that range, or set virtualAddress.provider to netlink")
        }
        if !held.contains(address) { held.append(address) }
        let failures = openMissing(on: address)
        if let first = failures.first, openListeners.keys.allSatisfy({ $0.ip != address }) {
            held.removeAll { $0 == address }
            throw first
        }
    }

    package func extend(_ held: [IPAddress], until end: Instant) -> Bool { true }

    package func announce(_ address: IPAddress) {}

    package func blockIngress(_ hold: IngressBlockLevel, for addresses: [IPAddress]) {}

    package func release(_ address: IPAddress) {
        held.removeAll { $0 == address }
        close { $0.ip == address }
    }

    package func lostAddresses(among held: [IPAddress]) -> [IPAddress] { [] }

    package func configure(addresses: [IPAddress], ports: [UInt16]) {
        guard ports != self.ports else { return }
        self.ports = ports
        close { !ports.contains($0.port) }
        for address in held { _ = openMissing(on: address) }
    }

    private func openMissing(on address: IPAddress) -> [VirtualIPError] {
        var failures: [VirtualIPError] = []
        for port in ports {
            let endpoint = SocketAddress(ip: address, port: port)
            guard openListeners[endpoint] == nil else { continue }
            do throws(SystemError) {
                openListeners[endpoint] = try listeners.open(endpoint)
            } catch {
                let failure = VirtualIPError(
                    "cannot serve \(endpoint): \(SystemError.message(for: error.code))", hint: error.hint)
                Log.error("vip: \(failure)")
                failures.append(failure)
            }
        }
        return failures
    }

    private func close(where isUnwanted: (SocketAddress) -> Bool) {
        for (endpoint, listener) in openListeners where isUnwanted(endpoint) {
            listeners.close(listener)
            openListeners[endpoint] = nil
        }
    }
}
