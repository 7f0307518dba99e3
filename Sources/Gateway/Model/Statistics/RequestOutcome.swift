import HTTP
import Posix

/// A finished request's effect on the health of its route and upstream.
package enum RequestOutcome: Equatable, Sendable {
    case served
    case failed(RequestFailureCause)
    /// The request proves nothing, as when the gateway refuses it or its client leaves at once.
    case inconclusive

    /// A client that leaves after waiting this long for a backend has given up, and not just changed its mind.
    private static let slowResponseThreshold = Nanoseconds.seconds(1)
    /// A response that has run for this long is a stream, and streams often end by a timeout or a disconnect.
    private static let streamDuration = Nanoseconds.seconds(10)

    /// - Parameters:
    ///   - status: The status that the client got, or 0 if it got none.
    ///   - grpcStatus: The result that the backend gave for a gRPC call.
    ///   - awaitedUpstream: Whether the whole request had been received and was meant for a backend.
    package init(
        status: UInt16, _ localResponse: LocalResponse?, grpcStatus: GRPCStatus?, duration: Nanoseconds,
        awaitedUpstream: Bool
    ) {
        guard status != 101 else {
            self = .served
            return
        }
        guard let reason = localResponse?.failureReason else {
            self = Self.outcome(of: status, localResponse, grpcStatus)
            return
        }
        switch reason.kind {
        case .refused: self = .inconclusive
        case .upstream, .gateway:
            let isStream = 200..<300 ~= status && duration >= Self.streamDuration
            self = isStream ? .inconclusive : .failed(.reason(reason))
        case .aborted where status != 0: self = reason == .addressMoved ? .inconclusive : Self.outcome(of: status)
        case .aborted:
            let gaveUp = reason == .clientGone && awaitedUpstream && duration >= Self.slowResponseThreshold
            self = gaveUp ? .failed(.reason(reason)) : .inconclusive
        }
    }

    private static func outcome(
        of status: UInt16, _ localResponse: LocalResponse? = nil, _ grpcStatus: GRPCStatus? = nil
    ) -> RequestOutcome {
        if case .directResponse = localResponse { return .served }
        if let grpcStatus, grpcStatus == .unavailable || grpcStatus == .internalError || grpcStatus == .dataLoss {
            return .failed(.grpc(grpcStatus))
        }
        // 501 and 505 reject the client's method or version, as a 4xx would.
        if status >= 500, status != 501, status != 505 { return .failed(.status(status)) }
        return status == 0 ? .inconclusive : .served
    }
}

package enum RequestFailureCause: Hashable, Sendable {
    case reason(RequestFailureReason)
    /// The backend itself responded with this status.
    case status(UInt16)
    case grpc(GRPCStatus)

    /// The name in metrics and in the admin API.
    package var name: String {
        switch self {
        case .reason(let reason): "\(reason.name)"
        case .status(let status): "status-\(status)"
        case .grpc(let status): "grpc-\(status.name)"
        }
    }

    package var summary: String {
        switch self {
        case .reason(let reason): reason.summary
        case .status: "the backend responded with this status"
        case .grpc: "the backend ended the call with this status"
        }
    }
}
