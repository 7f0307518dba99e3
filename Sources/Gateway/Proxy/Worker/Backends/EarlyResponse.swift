import HTTP
import Model
import Posix

extension Request {
    @inline(__always)
    func mayWaitForUpload(status: UInt16, in buffer: ResponseHeadBuffer) -> Bool {
        guard status / 100 == 2 else { return isNTLMChallenge(status: status) }
        return !exchange.request.framing.isEmpty && !isSubrequest && buffer == .received
    }

    @inline(__always)
    var mayEndBeforeUpload: Bool { !exchange.request.framing.isEmpty && response.status / 100 == 2 }
}

extension BackendConnection {
    /// How long an early success waits for an upload that makes no progress. A challenge is useless without the upload.
    var uploadStallTimeout: Nanoseconds? { isResponseDeferred && owner == .none ? .seconds(3) : nil }

    /// Whether `bytes` can wait for the upload. Of a success, only the end can, because the earlier parts may be what the
    /// client waits for.
    ///
    /// - Parameters:
    ///   - head: The head at the start of `bytes`, or nil if they continue the body of a success.
    ///   - scratch: Space for a copy of `bytes`, because chunks are decoded in place.
    func canDefer(_ head: ResponseHead?, _ bytes: UnsafeRawBufferPointer, scratch: UnsafeMutableRawBufferPointer)
        -> Bool
    {
        guard !isSendBroken, bytes.count <= min(ReceiveBufferLayout.unreadCapacity, scratch.count) else { return false }
        if let head, head.traits.status / 100 != 2 { return owner != .none && head.traits.isPersistent }
        if isStream || wire == .fastCGI { return false }
        scratch.copyMemory(from: bytes)
        var decoder: BodyDecoder = head.map { head in BodyDecoder(head.traits.framing, from: .backend) } ?? body
        let bodyRange: Range<Int> = (head?.byteCount ?? 0)..<bytes.count
        return (try? decoder.decode(UnsafeMutableRawBufferPointer(rebasing: scratch[bodyRange])))?.isComplete == true
    }
}
