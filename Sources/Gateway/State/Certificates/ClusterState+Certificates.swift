import Model
import Posix
import Raft
import TLS

extension ClusterState {
    mutating func apply(_ change: ACMEStateChange) -> StateCommandOutcome {
        let outcome = certificates.apply(change, at: level)
        guard outcome == .applied else { return outcome }
        if case .issued(let name, _) = change.change { journal.append(.certificateIssued(name), at: change.at) }
        if case .failed(let name, let failure, _) = change.change {
            let reason = failure.reason.truncated(toBytes: GatewayLimits.nameBytes)
            journal.append(.certificateFailed(name, reason: reason), at: change.at)
        }
        return outcome
    }
}

extension ReplicatedACMEState {
    /// Applies one change. Below feature level 3, the result must be the same as in releases before 0.2.0.
    package mutating func apply(_ change: ACMEStateChange, at level: FeatureLevel) -> StateCommandOutcome {
        guard change.term >= term else { return .refused(.staleTerm(change.term, current: term)) }
        // Leaders never propose such a change. Refusing it keeps every snapshot readable.
        let required: FeatureLevel = change.change.requiredLevel
        if level < required, required >= .third {
            return .refused(.belowLevel)
        }
        var next = self
        next.term = change.term
        if let outcome = next.perform(change, level) {
            if outcome == .unchanged { term = change.term }
            return outcome
        }
        if next == self { return .unchanged }
        self = next
        return .applied
    }

    /// Returns an outcome only if the change is refused or was applied before.
    private mutating func perform(_ change: ACMEStateChange, _ level: FeatureLevel) -> StateCommandOutcome? {
        let limit = Limit.names(at: level)
        switch change.change {
        case .account(let directory, let account):
            if accounts[directory] == nil, accounts.count == Limit.accounts {
                guard level >= .third, let unused = unusedDirectory else {
                    return .refused(.tooMany(what: "ACME accounts", limit: Limit.accounts))
                }
                accounts[unused] = nil
            }
            accounts = accounts.filter { $0.value.key.keyID == account.key.keyID }
            accounts[directory] = account
        case .order(let order):
            if level < .third {
                for (name, _) in orders where name != order.name { setOrder(nil, of: name) }
            } else if orders[order.name] == nil, orders.count == limit {
                return .refused(.tooMany(what: "ACME orders", limit: limit))
            }
            setOrder(order, of: order.name)
        case .issued(let name, let certificate):
            if entries[name] == nil, entries.count == limit {
                return .refused(.tooMany(what: "ACME certificates", limit: limit))
            }
            if entries[name] == certificate { return .unchanged }
            setEntry(certificate, of: name)
            failures[name] = nil
            setOrder(nil, of: name)
        case .failed(let name, let failure, let endsOrder):
            if failures[name] == failure { return .unchanged }
            if failures[name] == nil, failures.count == limit {
                return .refused(.tooMany(what: "failed ACME certificates", limit: limit))
            }
            failures[name] = failure
            var order = endsOrder ? nil : orders[name]
            if level >= .third { order?.challenge = nil }
            setOrder(order, of: name)
        case .remove(let names):
            for name in names {
                setEntry(nil, of: name)
                failures[name] = nil
                setOrder(nil, of: name)
            }
        case .countOrder(let number):
            guard number > recentOrders.total else { return .unchanged }
            recentOrders.add(number - recentOrders.total, atMinute: change.at.minutesSince1970)
        case .scheduleRenewal(let name, let seconds):
            var entry = entries[name]
            // A suggestion of the CA must not cancel an operator's request.
            if level >= .fifth, entry?.isScheduledRenewalDue(at: change.at) == true { return .unchanged }
            entry?.suggestedRenewalSeconds = seconds
            setEntry(entry, of: name)
        case .requestRenewal(let name):
            if var entry = entries[name] {
                entry.suggestedRenewalSeconds = min(entry.renewalSeconds, change.at.secondsSince1970)
                setEntry(entry, of: name)
            }
            if var failure = failures[name] {
                failure.retryAt = failure.at + ACMEBackoff.minimum
                failures[name] = failure
            }
        case .addDNSRecord(let record, let name):
            if dnsRecords[record] == nil, dnsRecords.count == Limit.dnsRecords {
                return .refused(.tooMany(what: "TXT records that have yet to be removed", limit: Limit.dnsRecords))
            }
            dnsRecords[record] = name
        case .forgetDNSRecord(let record): dnsRecords[record] = nil
        }
        return nil
    }

    private var unusedDirectory: String? {
        Set(accounts.keys).subtracting(entries.map(\.value.directory) + orders.map(\.value.directory)).min()
    }
}
