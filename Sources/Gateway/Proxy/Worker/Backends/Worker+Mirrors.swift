import Posix

/// Request mirroring: sends a copy of a request to another upstream and discards the response. A mirror's outcome
/// affects neither the original request nor any backend's health.
extension Worker where E: ~Copyable {
    /// The maximum number of mirror subrequests in flight per worker. Beyond that, requests are not mirrored, so that a
    /// slow mirror cannot take memory or connections from real traffic.
    private static var maximumMirrors: Int { 64 }

    /// Mirrors the request if it has been received completely. A request that is too large for the replay buffer is not
    /// mirrored.
    @inline(never)
    mutating func mirror(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.isBodyRead else { return }
        request.pointee.isMirrorDue = false
        guard let mirror = request.pointee.plan?.pointee.mirror?.pointee, request.pointee.kept.base != nil,
            let table = request.pointee.planTable ?? request.pointee.table,
            mirrors < min(Worker.maximumMirrors, options.limits.upstreamConnections / 8),
            random.below(100) < mirror.percent
        else { return }
        let route = table.pointee.targets.baseAddress! + Int(mirror.target)
        let hash = StableHash.hash(request.pointee.address)
        let choice = route.pointee.pick(clientHash: hash, random: &random, tried: TriedBackends(), now: now)
        guard let choice, let copy = copy(of: request.pointee.kept.bytes) else { return }
        let backend = route.pointee.backends[Int(choice)]
        guard let upstream = try? dial(backend, route.pointee.timeouts.connect, for: request, after: .empty) else {
            return
        }
        mirrors += 1
        upstreams[upstream].pointee.request = .none
        upstreams[upstream].pointee.state = .mirroring
        upstreams[upstream].pointee.longHead = keptRequests.hold(copyOf: copy)
    }

    /// Returns a copy of the request with `X-Mirrored-By` and `Connection: close` added, or nil if it does not fit into
    /// `headBuffer`.
    private func copy(of request: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        var end = 0
        while end + 4 <= request.count, request.loadUnaligned(fromByteOffset: end, as: UInt32.self) != 0x0a0d_0a0d {
            end += 1
        }
        guard end + 4 <= request.count else { return nil }
        var output = HeadWriter(headBuffer)
        output.write(0..<end + 2, of: request)
        output.write("X-Mirrored-By: gwnode\r\nConnection: close\r\n\r\n")
        output.write(end + 4..<request.count, of: request)
        return output.count.map { UnsafeRawBufferPointer(rebasing: headBuffer[..<$0]) }
    }

    mutating func mirrorConnected(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        setTimer(.responseHead, upstream: slot, UpstreamTimeouts.standard.response)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
        // The engine buffers whatever the kernel does not accept at once, so the request can be released afterwards.
        _ = engine.send(slot, upstream.pointee.longHead.bytes)
        keptRequests.giveBack(&upstream.pointee.longHead)
    }
}
