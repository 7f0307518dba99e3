import Model
import Posix
import Raft

/// A command with which the leader records its progress in obtaining ACME certificates.
package struct ACMEStateChange: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        case account(directory: String, ACMEAccount)
        /// An ACME certificate order was started or has advanced.
        case order(ACMEOrderRecord)
        /// The certificate was issued, which completes its order.
        case issued(name: String, IssuedACMECertificate)
        case failed(name: String, ACMEFailureRecord, endsOrder: Bool)
        /// Removes the ACME state of these host names, which are no longer configured.
        case remove([String])
        /// The leader is about to place the cluster's order with this number. Repeating the change has no effect.
        case countOrder(number: UInt64)
        case scheduleRenewal(name: String, seconds: Int64)
        /// The leader is about to add this TXT record.
        case addDNSRecord(DNSChallengeRecord, name: String)
        case forgetDNSRecord(DNSChallengeRecord)
        /// An operator wants a new certificate now. This is the only change that any node may propose.
        case requestRenewal(name: String)

        package var requiredLevel: FeatureLevel {
            switch self {
            case .account: .second
            case .order(let order): order.options == ACMEOrderOptions() ? .second : .third
            case .issued(_, let entry):
                entry.options == ACMEOrderOptions() && entry.suggestedRenewalSeconds == nil ? .second : .third
            case .failed(_, let failure, _):
                max(failure.reason.utf8.count, failure.help.utf8.count)
                    <= ReplicatedACMEState.Limit.textBytes(at: .second) ? .second : .third
            case .remove(let names): names.count <= GatewayLimits.legacyManagedNames ? .second : .third
            case .countOrder, .scheduleRenewal, .addDNSRecord, .forgetDNSRecord: .third
            case .requestRenewal: .fifth
            }
        }
    }

    package var change: Change
    package var term: Term
    package var at: WallTime

    package init(_ change: Change, term: Term, at: WallTime) {
        self.change = change
        self.term = term
        self.at = at
    }
}
