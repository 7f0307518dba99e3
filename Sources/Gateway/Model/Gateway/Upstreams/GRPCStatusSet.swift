import HTTP

/// A bit set of the gRPC status codes after which a call may be retried at another backend.
package struct GRPCStatusSet: Hashable, Sendable {
    /// The gRPC status codes after which a retry at another backend might succeed. The raw values are gRPC's names.
    package enum Member: String, CaseIterable, Sendable {
        case cancelled = "CANCELLED"
        case unknown = "UNKNOWN"
        case deadlineExceeded = "DEADLINE_EXCEEDED"
        case resourceExhausted = "RESOURCE_EXHAUSTED"
        case aborted = "ABORTED"
        case unimplemented = "UNIMPLEMENTED"
        case internalError = "INTERNAL"
        case unavailable = "UNAVAILABLE"

        fileprivate var status: GRPCStatus {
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

    package func contains(_ status: GRPCStatus) -> Bool { bits >> status.rawValue & 1 == 1 }

    package var members: [Member] { Member.allCases.filter { contains($0.status) } }
}
