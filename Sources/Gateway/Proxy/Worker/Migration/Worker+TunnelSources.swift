import HTTP
import Model
import Posix
import VirtualIPConnections

/// Tunnels whose connection to the backend comes from the client's virtual address (`sourceAddress: "virtual"`).
extension Worker where E: ~Copyable {
    var tunnelDirectory: TunnelDirectory { tables.current.pointee.table.takeUnretainedValue().tunnels }

    /// Returns the address to which the request's connection to `backend` must be bound, if any.
    @inline(__always)
    func sourceAddress(of request: UnsafeMutablePointer<Request>, to backend: CompiledBackend) -> IPAddress? {
        guard request.pointee.isTCP || request.pointee.exchange.request.wantsUpgrade,
            request.pointee.upstream?.pointee.sourceAddress == .virtual, !request.pointee.isSubrequest,
            let address = virtualAddress(of: request.pointee.client, toReach: backend.address)
        else { return nil }
        // The backend's replies to an address that has left would go to a holder that does not know the connection.
        return migration.background?.addresses.contains(address) == true ? nil : address
    }

    @inline(never)
    func virtualAddress(of slot: ConnectionSlot, toReach backend: CompiledBackendAddress) -> IPAddress? {
        guard !clients[slot].pointee.isStream, let local = engine.localAddress(slot)?.ip,
            let destination = backend.socketAddress, local.canBeSource(for: destination.ip),
            tunnelDirectory.virtualAddresses.contains(local)
        else { return nil }
        return local
    }

    /// Whether the tunnel has no state outside its two TCP sockets, the bytes between them and the client's TLS.
    func hasMovableSockets(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard request.pointee.exchange.isTunnel else { return false }
        let (client, backend) = (clients[request.pointee.client], backendConnections[request.pointee.backendConnection])
        return !client.pointee.isStream && !backend.pointee.isStream
            && backend.pointee.tlsClient == nil && backend.pointee.address.socketAddress != nil
    }

    /// Decides how a tunnel that is about to relay its first bytes takes part in failovers. Call `departIfDue` after
    /// starting it.
    mutating func prepareTunnelForFailover(_ request: UnsafeMutablePointer<Request>) {
        let (slot, backendSlot) = (request.pointee.client, request.pointee.backendConnection)
        let client = clients[slot]
        if backendConnections[backendSlot].pointee.isFromVirtualAddress {
            storeScanner.withdraw(slot, client)
            (client.pointee.guardState, client.pointee.sharedState) = (.init(), .init())
            client.pointee.tunnelMobility =
                hasMovableSockets(request) && !client.pointee.isSecure ? .movable : .resettable
            storeScanner.recordActivity()
        }
        // Only a WebSocket marks its own end. The guard gets the sockets of a movable tunnel only with a later scan.
        if client.pointee.webSocketFrames == nil || client.pointee.tunnelMobility != .none {
            client.pointee.resetOnKill(engine.descriptor(slot))
            backendConnections[backendSlot].pointee.resetOnKill(engine.descriptor(backendSlot))
        }
        client.pointee.isTunnelEnding =
            migration.isDeparting && migration.departure?.endsStreams == true && isMovingAway(slot)
            && !followsDeparture(request)
    }

    func origin(of request: UnsafeMutablePointer<Request>) -> TunnelOrigin {
        let client = clients[request.pointee.client]
        var origin = TunnelOrigin(
            upstream: StableHash.hash(request.pointee.attempts.upstreamName), client: client.pointee.peer,
            isTCP: isFromTCPListener(request))
        origin.admission = admissionSweep.service.export(Admission(of: request, on: client, tcpConnections))
        return origin
    }

    func isFromTCPListener(_ request: UnsafeMutablePointer<Request>) -> Bool {
        request.pointee.isTCP && !clients[request.pointee.client].pointee.isContinuedWebSocket
    }

    /// Returns the addresses of a socket, or nil if it is no longer connected.
    func flow(of slot: ConnectionSlot) -> ConnectionRebuildRecord.Flow? {
        MigratedConnection(describing: engine.descriptor(slot))?.flow
    }

    /// Returns the baseline of a movable tunnel, and measures it the first time. The engine must be drained.
    func baseline(of request: UnsafeMutablePointer<Request>) -> TunnelBaseline? {
        let backend = backendConnections[request.pointee.backendConnection]
        if backend.pointee.tunnelBaseline == nil, !backend.pointee.isSendBroken,
            let clientSocket = engine.bufferedSocket(request.pointee.client),
            let backendSocket = engine.bufferedSocket(request.pointee.backendConnection)
        {
            backend.pointee.tunnelBaseline = TunnelBaseline(client: clientSocket, backend: backendSocket)
        }
        return backend.pointee.tunnelBaseline
    }

    /// Whether a tunnel without a baseline may still get one.
    func canBeMeasured(_ request: UnsafeMutablePointer<Request>) -> Bool {
        clients[request.pointee.client].pointee.tunnelMobility == .movable && !request.pointee.exchange.clientEnded
            && !request.pointee.exchange.backendEnded
    }
}
