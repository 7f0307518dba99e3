import Model
import Posix
import TLS

extension ClusterState {
    mutating func apply(_ change: ACMEStateChange) -> StateCommandOutcome {
        guard change.term >= certificates.term else {
            return .refused(.staleTerm(change.term, current: certificates.term))
        }
        let before = certificates
        certificates.term = change.term
        switch change.change {
        case .account(let directory, let account):
            if certificates.accounts[directory] == nil,
                certificates.accounts.count == ReplicatedACMEState.Limit.accounts
            {
                certificates = before
                return .refused(.tooMany(what: "ACME accounts", limit: ReplicatedACMEState.Limit.accounts))
            }
            certificates.accounts = certificates.accounts.filter { $0.value.key.keyID == account.key.keyID }
            certificates.accounts[directory] = account
        case .order(let order): certificates.order = order
        case .issued(let name, let certificate):
            if certificates.entries[name] == nil, certificates.entries.count == GatewayLimits.managedNames {
                certificates = before
                return .refused(.tooMany(what: "ACME certificates", limit: GatewayLimits.managedNames))
            }
            if certificates.entries[name] == certificate { return .unchanged }
            certificates.entries[name] = certificate
            certificates.failures[name] = nil
            endOrder(of: name)
            journal.append(.certificateIssued(name), at: change.at)
        case .failed(let name, let failure, let endsOrder):
            if certificates.failures[name] == failure { return .unchanged }
            if certificates.failures[name] == nil, certificates.failures.count == GatewayLimits.managedNames {
                certificates = before
                return .refused(.tooMany(what: "failed ACME certificates", limit: GatewayLimits.managedNames))
            }
            certificates.failures[name] = failure
            if endsOrder { endOrder(of: name) }
            let reason = failure.reason.truncated(toBytes: GatewayLimits.nameBytes)
            journal.append(.certificateFailed(name, reason: reason), at: change.at)
        case .remove(let names):
            for name in names {
                certificates.entries[name] = nil
                certificates.failures[name] = nil
                endOrder(of: name)
            }
        }
        return certificates == before ? .unchanged : .applied
    }

    private mutating func endOrder(of name: String) {
        if certificates.order?.name == name { certificates.order = nil }
    }
}
