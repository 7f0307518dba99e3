import HTTP
import Posix

/// The peer cache worker, which serves other nodes' fetches from this node's cache. It is a separate worker, so that
/// these requests affect none of the clients' limits or counters.
///
/// It treats other nodes like trusted proxies, and its routes only fetch and cache (see `RoutePlan.forPeers`). It
/// refuses requests whose response it cannot cache, and the requesting node then goes to the backend itself.
extension Worker where E: ~Copyable {
    /// Accepts a connection from a peer that claims to be a cluster node and wants to fetch from this node's cache. The
    /// TLS handshake authenticates it.
    ///
    /// - Parameter listener: The name hash of the listener for whose clients the peer fetches.
    mutating func acceptPeerConnection(_ descriptor: Int32, listener: UInt64) {
        guard let server = options.peerCacheServer, !drain.isActive, let peer = Socket.peerAddress(of: descriptor)
        else {
            return refuseConnection(descriptor)
        }
        guard let slot = admitClient(descriptor, by: ListenerSettings(tlsServer: server), on: ListenerID(0), from: peer)
        else {
            return
        }
        clients[slot].pointee.listenerNameHash = listener
        // This TLS connection comes from another node, so it says nothing about whether the original client used HTTPS.
        // Each request's forwarding fields state that.
        clients[slot].pointee.isSecure = false
        awaitFirstRequest(slot)
        // Give a connecting node only a short time to authenticate. It would otherwise get the long idle timeout of a
        // trusted proxy.
        setTimer(.keepAlive, slot, options.timings.peerHandshake)
    }

    /// Removes the `Gwnode-Cache` field from another node's request, and returns whether this node's cache meets the
    /// `PeerCacheFetchConditions` in it and so may serve the request.
    func consumePeerRequirements(_ head: RequestHead, _ bytes: UnsafeRawBufferPointer, in scope: UInt64) -> Bool {
        for index in 0..<head.fieldCount
        where bytes.equalsIgnoringCase(fields[index].name, PeerCacheFetchConditions.fieldName) {
            fields.drop(index)
            let task = PeerCacheFetchConditions(UnsafeRawBufferPointer(rebasing: bytes[fields[index].value.range]))
            return task.map { options.cache.satisfies($0, in: scope) } ?? false
        }
        return false
    }

    /// Tells a node that fetches from this node's cache at once whether to wait: sends 102 Processing if the response
    /// is being fetched from the backend, and refuses a request that cannot be cached.
    mutating func acknowledgePeerRequest(_ request: UnsafeMutablePointer<Request>, after lookup: StepResult)
        -> StepResult
    {
        switch request.pointee.cacheStatus {
        case .hit: return lookup
        case .none, .pass, .unsafe:
            if lookup.isNext { return .respond(with: .directResponse(RoutePlan.peerRefusalStatus)) }
        case .miss, .stale: break
        }
        sendPeerHeartbeat(to: request)
        return lookup
    }

    private mutating func sendPeerHeartbeat(to request: UnsafeMutablePointer<Request>) {
        let heartbeat: StaticString = "HTTP/1.1 102 Processing\r\n\r\n"
        _ = send(heartbeat.buffer, to: request)
        setTimer(.peerHeartbeat, request.pointee.client, options.timings.peerIdle / 4)
    }

    /// Sends another 102 Processing to a node that fetches from this node's cache, so that it keeps waiting, unless the
    /// final response has started.
    mutating func handlePeerHeartbeatTimer(_ client: UnsafeMutablePointer<ClientConnection>) {
        if let request = request(on: client), request.pointee.response.status == 0 { sendPeerHeartbeat(to: request) }
    }
}
