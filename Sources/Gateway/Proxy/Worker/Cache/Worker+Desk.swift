import Posix

/// Other nodes that ask for what the cache has. They have a worker of their own, so that nothing which clients see counts them.
///
/// To it they are clients of a trusted proxy, for whom routes do no more than to fetch and to keep: see `RoutePlan.forNodes`.
/// What it can not keep, it leaves to the node that asks.
extension Worker where E: ~Copyable {
    /// Takes the connection of somebody who claims to be a node.
    /// - Parameter listener: that whose clients it asks for.
    mutating func takeVisitor(_ descriptor: Int32, listener: UInt64) {
        guard let server = options.desk, !isDraining, let peer = Socket.peerAddress(of: descriptor) else {
            return refuse(descriptor)
        }
        guard let slot = enter(descriptor, by: ListenerSettings(server: server), on: ListenerID(0), from: peer) else {
            return
        }
        clients[slot].pointee.listenerName = listener
        // Its requests say how their clients came.
        clients[slot].pointee.isSecure = false
        awaitFirstRequest(slot)
        // It would have the time of a trusted proxy, although it has shown nothing yet.
        setTimer(.keepAlive, slot, options.pauses.visitor)
    }

    /// Whether this node can fetch for the one that asks.
    func suitsNode(_ head: RequestHead, _ bytes: UnsafeRawBufferPointer, in scope: UInt64) -> Bool {
        for index in 0..<head.fieldCount where bytes.equals(fields[index].name, OwnersTask.field) {
            fields.drop(index)
            let task = OwnersTask(UnsafeRawBufferPointer(rebasing: bytes[fields[index].value.range]))
            return task.map { options.cache.suits($0, in: scope) } ?? false
        }
        return false
    }

    /// Tells the other node at once whether to wait.
    /// - Returns: the refusal, if it is not to.
    mutating func replyToNode(_ request: UnsafeMutablePointer<Request>) -> ExchangeEvent? {
        switch request.pointee.cacheUse {
        case .hit: return nil
        case .none, .pass:
            if request.pointee.wait.pause == 0 { return .answered(.given(RoutePlan.refusalToNodes)) }
        case .miss, .stale: break
        }
        giveSign(to: request)
        return nil
    }

    private mutating func giveSign(to request: UnsafeMutablePointer<Request>) {
        let sign: StaticString = "HTTP/1.1 102 Processing\r\n\r\n"
        _ = send(UnsafeRawBufferPointer(start: sign.utf8Start, count: sign.utf8CodeUnitCount), to: request)
        setTimer(.sign, request.pointee.client, options.pauses.silence / 4)
    }

    /// The answer is still to come.
    mutating func signIsDue(_ client: UnsafeMutablePointer<ClientConnection>) {
        if let request = request(on: client), request.pointee.status == 0 { giveSign(to: request) }
    }
}
