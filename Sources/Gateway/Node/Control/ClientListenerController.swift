import Admin
import Glibc
import Model
import Posix
import Proxy
import VirtualIP

/// Opens and closes the sockets on which the workers accept clients. Confined to the control thread.
package final class ClientListenerController {
    private let workers: WorkerPool
    private let report: LocalNodeVitals
    private var openListeners: [ListenAddressSet.Endpoint: ListenerID] = [:]
    private var wanted: Set<ListenAddressSet.Endpoint> = []
    private var failedListeners: Set<ListenAddressSet.Endpoint> = [] {
        didSet {
            guard failedListeners.count != oldValue.count else { return }
            let ports: Set<UInt16> = Set(failedListeners.map(\.address.port))
            let command: String = "ss -atnp sport = :\(ports.min() ?? 0)"
            report.update { $0.impairments.set(NodeImpairment(.closedPort, count: ports.count, command: command)) }
        }
    }

    package init(_ workers: WorkerPool, _ report: LocalNodeVitals) {
        self.workers = workers
        self.report = report
    }

    var openCount: Int { openListeners.count }

    /// Opens new sockets before it closes old ones, so that no client is refused when a listener moves between the
    /// wildcard and its own addresses.
    package func listen(as plan: ListenAddressSet) {
        wanted = plan.endpoints
        let addresses = Set(wanted.map(\.address))
        closeUnwanted { addresses.contains($0) }
        for endpoint in failedListeners.subtracting(wanted) { clearFailure(endpoint) }
        open(wanted.filter { openListeners[$0] == nil })
        closeReplaced()
    }

    /// A socket keeps serving while the wildcard that replaces it cannot be opened.
    private func closeReplaced() {
        let blocked = Set(failedListeners.map(\.address).filter(\.ip.isUnspecified).map(\.port))
        closeUnwanted { !blocked.contains($0.port) }
    }

    private func closeUnwanted(where isDue: (SocketAddress) -> Bool) {
        for (endpoint, id) in openListeners where !wanted.contains(endpoint) && isDue(endpoint.address) {
            workers.removeListener(id, acceptsQueued: true)
            openListeners[endpoint] = nil
            Log.info(
                "listener: closed \(endpoint.address)",
                [.event("listener-closed"), .address("\(endpoint.address)")])
        }
    }

    /// Gives the workers new settings, and closes the listeners that can no longer serve TLS as configured, so that they
    /// do not continue with their old ones.
    package func apply(_ settings: ListenerSettingsMap) {
        workers.setSettings(settings)
        for (endpoint, id) in openListeners where settings.settings(at: endpoint.address) == nil {
            workers.removeListener(id)
            openListeners[endpoint] = nil
            if wanted.contains(endpoint) { open(endpoint) }
        }
    }

    package func retryListeners() {
        if failedListeners.isEmpty { return }
        open(failedListeners)
        closeReplaced()
    }

    /// Low ports come first, so that a range beyond the limit of sockets cannot displace ports 80 and 443.
    private func open(_ endpoints: Set<ListenAddressSet.Endpoint>) {
        for endpoint in endpoints.sorted(by: { $0.address.port < $1.address.port }) { open(endpoint) }
    }

    private func open(_ endpoint: ListenAddressSet.Endpoint) {
        do throws(SystemError) {
            let options: Socket.ListenOptions = endpoint.isVirtual ? .freeBind : []
            openListeners[endpoint] = try workers.addListener(endpoint.address, options: options).0
            clearFailure(endpoint)
            Log.info(
                "listener: serving clients on \(endpoint.address)",
                [.event("listener-opened"), .address("\(endpoint.address)")])
        } catch {
            guard failedListeners.insert(endpoint).inserted else { return }
            let (hint, command) = advice(for: error, on: endpoint.address.port)
            Log.error(
                "listener: \(error); \(hint ?? error.hint); retrying",
                [.event("listener-failed"), .address("\(endpoint.address)"), .error("\(error)")])
            let isInUse = error.code == EADDRINUSE
            let reason = SystemError.message(for: error.code) + (hint.map { "; \($0)" } ?? "")
            report.recordProblem(
                "listener \(endpoint.address)", .outage,
                summary: "cannot listen on \(endpoint.address): \(reason)",
                effect: isInUse
                    ? "clients of this address reach another program, or nothing"
                    : "clients of this address get no response",
                command: command)
        }
    }

    /// The hint names a cause that the error's own text would hide.
    private func advice(for error: SystemError, on port: UInt16) -> (hint: String?, command: String) {
        switch error.code {
        case EADDRINUSE where ListenAddressSet.ephemeralPorts.contains(port):
            (
                "if an outgoing connection has the port, add the listener's ports to net.ipv4.ip_local_reserved_ports",
                "ss -atnp 'sport = :\(port)'"
            )
        case EADDRINUSE: (nil, "ss -ltnp 'sport = :\(port)'")
        case EMFILE where wanted.count > ListenerID.maximum:
            (
                "a node opens at most \(ListenerID.maximum) sockets, so use fewer ports or addresses",
                "gwnode config show"
            )
        default: (nil, "journalctl -u gwnode -n 50")
        }
    }

    private func clearFailure(_ endpoint: ListenAddressSet.Endpoint) {
        if failedListeners.remove(endpoint) != nil {
            report.resolveProblem("listener \(endpoint.address)")
        }
    }
}
