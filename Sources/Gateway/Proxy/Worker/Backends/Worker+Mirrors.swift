import Posix

/// Copies of requests for an upstream whose answers nobody waits for. What becomes of a copy changes nothing for its request, nor
/// for the health of a backend.
extension Worker where E: ~Copyable {
    /// Under way at a time. Beyond that requests are not copied, so that a slow mirror takes neither memory nor connections
    /// from them.
    private static var maximumMirrors: Int { 64 }

    /// Copies the client's request once all of it is there. One that is longer than what is kept of requests is not copied.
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

    /// The request with a field that tells it from others. Nil if there is no room for that.
    private func copy(of request: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        var end = 0
        while end + 4 <= request.count, request.loadUnaligned(fromByteOffset: end, as: UInt32.self) != 0x0a0d_0a0d {
            end += 1
        }
        guard end + 4 <= request.count else { return nil }
        var output = HeadOutput(headBuffer)
        output.write(0..<end + 2, of: request)
        output.write("X-Mirrored-By: gwnode\r\nConnection: close\r\n\r\n")
        output.write(end + 4..<request.count, of: request)
        return output.count.map { UnsafeRawBufferPointer(rebasing: headBuffer[..<$0]) }
    }

    mutating func mirrorConnected(_ slot: Slot) {
        let upstream = upstreams[slot]
        setTimer(.responseHead, upstream: slot, UpstreamTimeouts.standard.response)
        engine.receive(slot, limit: Scratch.headCapacity)
        // What the kernel does not take at once is the engine's.
        _ = engine.send(slot, upstream.pointee.longHead.bytes)
        keptRequests.giveBack(&upstream.pointee.longHead)
    }
}
