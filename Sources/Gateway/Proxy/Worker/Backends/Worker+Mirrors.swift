import HTTP
import Model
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
    mutating func startMirror(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.isBodyRead else { return }
        request.pointee.isMirrorPending = false
        guard let mirror = request.pointee.plan?.pointee.mirror?.pointee, request.pointee.replayBuffer.base != nil,
            let table = request.pointee.planTable ?? request.pointee.table,
            mirrorsInFlight < min(Worker.maximumMirrors, options.limits.backendConnections / 8),
            random.below(100) < mirror.percent
        else { return }
        let upstream = table.pointee.targets.baseAddress! + Int(mirror.target)
        let hash = StableHash.hash(request.pointee.clientAddress)
        let backendIndex = upstream.pointee.pick(clientHash: hash, random: &random, tried: TriedBackends(), now: now)
        guard let backendIndex, let copy = makeMirrorRequest(from: request.pointee.replayBuffer.bytes) else { return }
        let backend = upstream.pointee.backends[Int(backendIndex)]
        guard let slot = try? dial(backend, upstream.pointee.timeouts.connect, for: request, after: .empty) else {
            return
        }
        mirrorsInFlight += 1
        backendConnections[slot].pointee.request = .none
        backendConnections[slot].pointee.state = .mirroring
        backendConnections[slot].pointee.longHead = buffers.acquire(copying: copy)
    }

    /// Returns a copy of the request with `X-Mirrored-By` and `Connection: close` added, or nil if it does not fit into
    /// `headBuffer`.
    private func makeMirrorRequest(from request: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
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

    mutating func handleMirrorConnected(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        setTimer(.responseHead, backend: slot, UpstreamTimeouts.standard.response)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
        // The engine buffers whatever the kernel does not accept at once, so the request can be released afterwards.
        _ = engine.send(slot, connection.pointee.longHead.bytes)
        buffers.release(&connection.pointee.longHead)
    }
}
