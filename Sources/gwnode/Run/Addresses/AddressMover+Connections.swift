import Gateway
import Posix
import Raft
import VirtualIP

/// A planned move that migrates open client connections together with the virtual addresses.
///
/// 1. In-flight requests get `timeout` to finish. Clients notice nothing yet.
/// 2. New connections are held back, and the workers release each connection that is between two requests.
/// 3. All packets for the addresses are dropped, because anything this kernel acknowledged from now on would be lost.
/// 4. The connections are exported from the kernel and recreated on the next holder, which does not use them yet.
/// 5. Leadership is handed over, or the addresses are released to their borrower or lender. The next holder claims the
/// addresses and resumes the connections.
///
/// The move can be rolled back until step 5, but not afterwards, because two nodes must never serve the same
/// connection. A later failure ends in a reset by the next holder's kernel. After step 5 this kernel discards the
/// connections. If the addresses may return within milliseconds, it discards them before the addresses leave, because
/// it could not import them again otherwise.
extension AddressMover {
    /// Moves `addresses` to `nextHolder` together with their open connections.
    ///
    /// - Parameters:
    ///   - commit: Performs the handover of the addresses, or makes the decision for it.
    ///   - finish: Performs the rest of the handover after this kernel has discarded the connections.
    /// - Returns: False if the migration did not start or was rolled back before the handover. The caller must then
    ///   move the addresses without the connections.
    func movesConnections(
        _ addresses: Set<IPAddress>, to nextHolder: NodeID?, _ giveUp: (NodeID) -> HandoverOutcome,
        leave: () -> Void = {}
    ) -> Bool {
        guard let exporter, let nextHolder, let view = view.current, view.fence == .kernel,
            view.connected.contains(nextHolder)
        else { return false }
        let departing = workers.announceDeparture(from: addresses)
        defer { workers.endDeparture() }
        _ = wait(until: .now() + timeout) { departing.areAnswered }
        keepBack(.newConnections, for: addresses)
        workers.depart(departing)
        let isComplete = gather(departing)
        guard keepBack(.everything, for: addresses) else {
            takeBack(departing)
            return false
        }
        let exported = exporter.export(departing)
        let left = (isComplete ? [] : connections(to: addresses, beside: exported)) + exporter.endings(to: addresses)
        guard exporter.offer(exported, left: left, to: nextHolder) else {
            exporter.withdraw(exported, from: nextHolder)
            takeBack(exported, addresses)
            return false
        }
        exporter.remember(exported, at: nextHolder)
        switch giveUp(nextHolder) {
        case .begun:
            exporter.forget(exported)
            leave()
        case .refused:
            exporter.withdraw(exported, from: nextHolder)
            takeBack(exported, addresses)
        }
        return true
    }

    /// Waits until the workers have released all connections and clients have acknowledged all data. Returns false on
    /// timeout.
    private func gather(_ departing: DepartingConnections) -> Bool {
        hasConnections(departing.addresses, until: .now() + Self.holdLimit) { open in
            departing.count >= open && departing.descriptors.allSatisfy(Socket.isAllAcknowledged)
        }
    }

    /// Returns the connections that were not exported and cannot continue on the next holder. The next holder must
    /// reset them: no packet leaves this machine any more, so their clients would otherwise wait for a response
    /// forever.
    private func connections(to addresses: Set<IPAddress>, beside exported: ExportedConnections) -> [ConnectionRecord
        .Flow]
    {
        do throws(SystemError) {
            let left = Set(try SocketDiagnostics().flows(to: addresses)).subtracting(exported.images.map(\.flow))
            if !left.isEmpty {
                Log.warning("vip: \(left.count) connections are still busy after \(timeout); closing them")
            }
            return Array(left)
        } catch {
            Log.warning("vip: cannot list open connections: \(error)")
            return []
        }
    }

    private func takeBack(_ exported: ExportedConnections, _ addresses: Set<IPAddress>) {
        keepBack(.newConnections, for: addresses)
        workers.endDeparture()
        // This process may have been stopped for so long that the addresses and their connections have moved to another
        // node.
        if addresses.isSubset(of: view.current?.heldAddresses ?? []) { workers.takeIn(exported.takeBack()) }
    }

    private func takeBack(_ departing: DepartingConnections) {
        workers.endDeparture()
        workers.takeIn(
            departing.take().compactMap { socket in
                guard let local = Socket.localAddress(of: socket.descriptor),
                    let peer = Socket.peerAddress(of: socket.descriptor)
                else {
                    _ = FileDescriptor(owning: socket.descriptor)
                    return nil
                }
                return MigratedConnection(socket, local: local, peer: peer)
            })
    }
}
