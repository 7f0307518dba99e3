import HTTP
import Model
import Posix

/// Request mirroring: sends a copy of a request to another upstream and discards the response. A mirror's outcome
/// never affects the original request.
extension Worker where E: ~Copyable {
    /// Mirrors the request if it has been received completely. A request that is too large for the replay buffer is
    /// mirrored only if its route buffers it.
    @inline(never)
    mutating func startMirror(_ request: UnsafeMutablePointer<Request>) {
        // A rejected body can count as read although it is not in the replay buffer.
        guard request.pointee.exchange.requestEnded || request.pointee.replayBuffer.isEmpty,
            !request.pointee.exchange.isFinished
        else { return }
        request.pointee.isMirrorPending = false
        guard let mirror = request.pointee.plan?.pointee.mirror?.pointee, random.below(100) < mirror.percent else {
            return
        }
        if !sendCopy(of: request, to: mirror) { counters.pointee.mirrorsSkipped.increase() }
    }

    private mutating func sendCopy(of request: UnsafeMutablePointer<Request>, to mirror: CompiledRouteMirror) -> Bool {
        // A server accepts a ticket only once, and a copy would lack the sign-in of the original's connection.
        guard request.pointee.sharing == .shared else { return false }
        // A slow mirror must not hold on to disk space that real requests need.
        guard request.pointee.body.buffer?.pointee.file == nil || bodyBuffers.storage.hasOptionalSpace,
            let table = request.pointee.planTable ?? request.pointee.table,
            subrequests.admitsMirror(
                to: table.pointee.targets[Int(mirror.target)], connections: connectionBudget.share),
            let copy = CompiledRouteMirror.copy(of: request.pointee.replayBuffer.bytes, into: scratch.head)
        else { return false }
        return startSubrequest(
            .mirror, copy, traits: request.pointee.exchange.request, to: .upstream(mirror.target, of: table),
            timeout: UpstreamTimeouts.standard.response, for: request)
    }
}
