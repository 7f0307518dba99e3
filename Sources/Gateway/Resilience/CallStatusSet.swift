/// Statuses of gRPC after which a call may go to another backend, one bit each.
package struct CallStatusSet: Hashable, Sendable {
    /// Those that another backend can change, by their names in gRPC.
    package enum Member: String, CaseIterable, Sendable {
        case cancelled = "CANCELLED"
        case unknown = "UNKNOWN"
        case deadlineExceeded = "DEADLINE_EXCEEDED"
        case resourceExhausted = "RESOURCE_EXHAUSTED"
        case aborted = "ABORTED"
        case unimplemented = "UNIMPLEMENTED"
        case internalError = "INTERNAL"
        case unavailable = "UNAVAILABLE"

        fileprivate var status: CallStatus {
            switch self {
            case .cancelled: .cancelled
            case .unknown: .unknown
            case .deadlineExceeded: .deadlineExceeded
            case .resourceExhausted: .resourceExhausted
            case .aborted: .aborted
            case .unimplemented: .unimplemented
            case .internalError: .internalError
            case .unavailable: .unavailable
            }
        }
    }

    private let bits: UInt32

    package init(_ members: [Member] = []) { bits = members.reduce(0) { $0 | 1 << $1.status.rawValue } }

    func contains(_ status: CallStatus) -> Bool { bits >> status.rawValue & 1 == 1 }

    var members: [Member] { Member.allCases.filter { contains($0.status) } }
}
