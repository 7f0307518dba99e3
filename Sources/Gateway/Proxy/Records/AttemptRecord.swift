import HTTP
import Model
import Posix

/// The record of one attempt at a backend.
struct AttemptRecord {
    /// A failure that is the backend's fault.
    struct Failure {
        var kind: PassiveHealthFailure.Kind
        /// The position of its description in `RequestRecord.details`.
        var detail: Range<UInt16>
    }

    var backend: CompiledBackendAddress
    var startedAt: Instant
    /// The times of the later steps, each zero until the attempt gets there.
    var connectedAt = Instant.zero
    var respondedAt = Instant.zero
    var endedAt = Instant.zero
    /// The attempt's position among those of its request, from 1.
    var number: UInt16
    var status: UInt16 = 0
    var failure: Failure?
    /// The reason why the request has left the attempt, which need not be the backend's fault.
    var interruption: RequestFailureReason?
    var isHedge = false
    var isReused = false

    var hasFailed: Bool { failure != nil || status == 0 && interruption != nil }

    func writeResult(to output: inout HeadWriter) {
        if let failure {
            for byte in failure.kind.name.utf8 { output.write(byte) }
        } else {
            output.write(status != 0 ? "responded" : interruption?.name ?? "cancelled")
        }
    }

    var result: String { String(capacity: 32, writtenBy: writeResult) }
}

extension TraceSpan {
    /// Returns the ID of the span for one of the request's attempts.
    func id(ofAttempt number: UInt16) -> UInt64 { max(mix(id &+ UInt64(number)), 1) }
}

extension String {
    init(capacity: Int, writtenBy body: (inout HeadWriter) -> Void) {
        self.init(unsafeUninitializedCapacity: capacity) { buffer in
            var output = HeadWriter(UnsafeMutableRawBufferPointer(buffer))
            body(&output)
            return output.end
        }
    }
}
