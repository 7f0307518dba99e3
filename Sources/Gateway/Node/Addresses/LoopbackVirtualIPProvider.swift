import Glibc
import Posix
import Proxy
import VirtualIP

/// A provider for virtual addresses in 127.0.0.0/8, which every Linux machine has, so holding one just means listening
/// on it. It needs no privileges and is meant for demos and tests on one machine.
package final class LoopbackVirtualIPProvider: VirtualIPProvider {
    /// Callbacks that open and close listeners in the worker pool. All take effect before they return.
    package struct Listeners {
        package let open: (SocketAddress) throws(SystemError) -> ListenerID
        /// Stops accepting. With `mayMove`, clients that arrive from now on can wait for the next holder.
        package let close: (ListenerID, SocketAddress, _ mayMove: Bool) -> Void
        /// Returns the listeners whose sockets another process has shut down since the last call.
        package var takeLost: () -> [SocketAddress] = { [] }

        package init(
            open: @escaping (SocketAddress) throws(SystemError) -> ListenerID,
            close: @escaping (ListenerID, SocketAddress, _ mayMove: Bool) -> Void
        ) {
            self.open = open
            self.close = close
        }

        package init(of pool: WorkerPool, _ link: LoopbackPeerLink) {
            open = { endpoint throws(SystemError) in
                let shared = link.takeOver(endpoint, workers: pool.count)
                let listener = try pool.addListener(endpoint, sharing: shared).0
                link.hold(endpoint, on: pool.duplicatedSockets(of: listener))
                return listener
            }
            close = { listener, endpoint, mayMove in
                pool.removeListener(listener, keepsListening: link.leave(endpoint) && mayMove)
            }
            takeLost = link.takeLost
        }
    }

    private let listeners: Listeners
    private var configured: [IPAddress] = []
    private var ports: ServedPorts = []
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

    /// Opens again what another node has shut down because it took the address for abandoned.
    package func pollChanges() {
        let lost = listeners.takeLost()
        if lost.isEmpty { return }
        close(mayMove: false, where: lost.contains)
        for address in held { _ = openMissing(on: address) }
    }

    package func announce(_ address: IPAddress) {}

    package func blockIngress(_ hold: IngressBlockLevel, for addresses: [IPAddress]) {}

    package func release(_ address: IPAddress) {
        held.removeAll { $0 == address }
        close(mayMove: configured.contains(address)) { $0.ip == address }
    }

    package func lostAddresses(among held: [IPAddress]) -> [IPAddress] { [] }

    package func configure(addresses: [IPAddress], ports: ServedPorts) {
        configured = addresses
        guard ports != self.ports else { return }
        self.ports = ports
        close(mayMove: false) { !ports.contains($0) }
        for address in held { _ = openMissing(on: address) }
    }

    private func openMissing(on address: IPAddress) -> [VirtualIPError] {
        var failures: [VirtualIPError] = []
        for endpoint in ports.endpoints(on: address) where openListeners[endpoint] == nil {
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

    private func close(mayMove: Bool, where isUnwanted: (SocketAddress) -> Bool) {
        for (endpoint, listener) in openListeners where isUnwanted(endpoint) {
            listeners.close(listener, endpoint, mayMove)
            openListeners[endpoint] = nil
        }
    }
}
