import Model
import Posix
import State
import TLS

extension ChangeReview {
    mutating func judgeUpstreams(_ difference: ConfigurationDifference, _ forecast: BackendForecast) {
        let (configurations, states) = (difference.configurations, difference.states)
        for (subject, names) in difference.upstreamSwitches { judgeSwitch(of: subject, names, difference, forecast) }
        guard configurations.differ(in: \.upstreams) else { return }
        let names = configurations.map { $0.upstreams.map(\.name) }
        describe("upstream", names)
        let next = configurations.new
        let used: Set<String> = next.usedUpstreams
        for upstream in difference.changedUpstreams {
            if let old = difference.upstreams.old[upstream.name] {
                describe(Versions(old, upstream))
                if used.contains(upstream.name) {
                    judgeBackends(Versions(old, upstream), forecast)
                    judgeSettings(Versions(old, upstream), states.old)
                }
            }
            judgeSelection(of: upstream, among: next.upstreams, states)
            let findings = forecast.findings[upstream.name] ?? []
            dangers += findings.filter(\.result.isLoop).map(\.text)
            // Standbys are expected to fail a check for the primary.
            let hasStandbys = upstream.algorithm == .failover || next.neededUpstreams.contains(upstream.name)
            if hasStandbys, forecast.willServe(upstream.name) { continue }
            let failures = findings.filter { !$0.failedOn.isEmpty }.map(\.text)
            let unreported = failures.filter { !harms.contains($0) && !dangers.contains($0) }
            warnings += unreported
        }
    }

    private mutating func describe(_ upstream: Versions<Upstream>) {
        let (name, entries) = (upstream.new.name, upstream.map(\.entries))
        effects += entries.added.map { "adds backend \($0) to \(name)" }
        effects += entries.removed.map { "removes backend \($0) from \(name)" }
        describeChanges(
            of: "upstream \(name)",
            [
                "backends": Set(entries.old) == Set(entries.new)
                    && (upstream.differ(in: \.backends) || upstream.differ(in: \.names)),
                "algorithm": upstream.differ(in: \.algorithm), "health": upstream.differ(in: \.health),
                "timeouts": upstream.differ(in: \.timeouts),
                "retries": upstream.differ(in: \.retries) || upstream.differ(in: \.retry),
                "ejection": upstream.differ(in: \.ejection), "limits": upstream.differ(in: \.limits),
                "slowStart": upstream.differ(in: \.slowStart), "sticky": upstream.differ(in: \.sticky),
                "scaling": upstream.differ(in: \.scaling), "proxyProtocol": upstream.differ(in: \.proxyProtocol),
                "tls": upstream.differ(in: \.tls), "protocol": upstream.differ(in: \.version),
                "fastcgi": upstream.differ(in: \.fastCGI), "http2": upstream.differ(in: \.http2),
                "sourceAddress": upstream.differ(in: \.sourceAddress),
                "closeConnectionsAfter": upstream.differ(in: \.tunnelClosing),
            ])
    }

    private mutating func judgeBackends(_ upstream: Versions<Upstream>, _ forecast: BackendForecast) {
        let name = upstream.new.name
        let serving = Set(forecast.serving(name).map(\.description))
        if serving.isEmpty { return }
        let failed = forecast.findings[name, default: []].filter(\.passedOn.isEmpty)
        guard forecast.willServe(name) else {
            let isEssential: Versions<Bool> = forecast.isEssential(name)
            let outage: String = "this leaves \(name) without a working backend: its clients will not be served"
            for harm in [outage] + failed.map(\.text) { report(harm, isDanger: isEssential.old && isEssential.new) }
            return
        }
        let entries = upstream.map(\.entries)
        if forecast.findings[name] == nil, !entries.old.isEmpty, !entries.new.isEmpty, entries.removed == entries.old {
            warnings.append("\(listing(entries.new)) replaces all backends of \(name), but no node could try it")
        }
        guard upstream.new.algorithm != .failover else { return }
        let replacesServing = !serving.isDisjoint(with: entries.removed)
        harms += failed.filter { replacesServing || serving.contains($0.result.subject) }.map(\.text)
        let regular = upstream.map { $0.backends.count { !$0.isBackup } + $0.discoveredEntries.count }
        if regular.old > 0, regular.new == 0, !upstream.new.backends.isEmpty {
            harms.append("this leaves \(name) with only its backup backends")
        } else if upstream.new.discoveredEntries.isEmpty, regular.new > 0,
            regular.new * 3 <= min(regular.old, serving.count)
        {
            harms.append("this shrinks \(name) from \(regular.old) backends to \(regular.new)")
        }
        let backups = upstream.map { $0.backends.filter(\.isBackup).map(\.address.description) }
        for address in backups.removed where entries.new.contains(address) {
            harms.append("\(address) will no longer be only a backup: it will get its share of the requests of \(name)")
        }
    }

    private mutating func judgeSettings(_ upstream: Versions<Upstream>, _ state: ClusterState) {
        let (old, new) = (upstream.old, upstream.new)
        judgeLimits(upstream, "upstream \(new.name)")
        judgeEncryption(upstream)
        let changesCookie: Bool = upstream.differ(in: \.sticky?.cookie) || upstream.differ(in: \.sticky?.secret)
        if old.sticky != nil && changesCookie || upstream.turnsOff({ $0.algorithm == .ipHash }) {
            harms.append("this ends the sticky sessions of \(new.name)")
        }
        if upstream.turnsOn({ $0.algorithm == .failover }), old.entries.count > 1 {
            harms.append("\(new.name) will use only one of its backends")
        }
        if upstream.differ(in: \.sourceAddress) {
            harms.append("the backends of \(new.name) will see another source address, which they may refuse")
        }
        if upstream.turnsOn(\.detectsFailuresLate) {
            harms.append("the check of \(new.name) will need more than 5 minutes to notice a change")
        }
        judgeLosses(
            of: "upstream \(new.name)",
            [
                "the client certificate": upstream.turnsOff { $0.tls?.certificate != nil },
                "onlyScript": upstream.turnsOff(\.fastCGI.runsOnlyScript),
                "HTTP/2, which gRPC needs,": upstream.turnsOff(\.version.allowsHTTP2),
                "lastResort: false": upstream.turnsOff { $0.health?.allowsLastResort == false },
            ])
        if upstream.differ(in: { $0.proxyProtocol == nil }) || upstream.differ(in: { $0.version == .fastcgi }) {
            harms.append("this changes the protocol of \(new.name): backends that expect the present one will fail")
        }
        if upstream.differ(in: \.fastCGI.root) || upstream.differ(in: \.fastCGI.script) {
            warnings.append("\(new.name) will run other scripts, and only its backends know whether they exist")
        }
        if old.health != nil, new.health == nil {
            harms.append("this removes the health check of \(new.name): backends that fail it will get requests")
        } else if upstream.turnsOff(\.checksApplication) {
            harms.append("the check of \(new.name) will only connect: backends that fail it now will get requests")
        }
        guard old.algorithm == .failover, let selected = state.selectedBackends[old.name] else { return }
        if new.algorithm != .failover {
            harms.append("\(new.name) will use all of its backends, instead of only \(selected)")
        } else if upstream.map(\.entries).removed.contains(selected.description) {
            harms.append("this removes \(selected), which \(new.name) has selected: its connections will go elsewhere")
        }
    }

    private mutating func judgeEncryption(_ upstream: Versions<Upstream>) {
        if upstream.old.tls?.verification == .chainAndName, upstream.new.tls?.verification == .chain {
            harms.append("this turns off the verification of names in certificates for \(upstream.new.name)")
        }
        guard upstream.turnsOff({ $0.tls?.verifiesCertificate == true }) else { return }
        let lost: String = upstream.new.tls == nil ? "TLS" : "the verification of certificates"
        harms.append("this turns off \(lost) for \(upstream.new.name)")
    }

    /// Applying the former file again, unlike a rollback, starts with the first backend.
    private mutating func judgeSelection(
        of upstream: Upstream, among upstreams: [Upstream], _ states: Versions<ClusterState>
    ) {
        guard upstream.algorithm == .failover else { return }
        let selected = states.map { $0.selectedBackends[upstream.name] }
        if let restored = selected.new {
            if restored != selected.old { effects.append("selects \(restored) in \(upstream.name) again") }
            if let current = selected.old, current != restored {
                harms.append(
                    "\(upstream.name) will leave \(current) for \(restored), which may no longer be the primary")
            }
        } else if let inherited = states.new.inheritedSelection(of: upstream.name, among: upstreams) {
            effects.append("keeps \(inherited) selected in \(upstream.name)")
        } else if let former = states.old.removedSettings.lastSelection(of: upstream.name),
            upstream.hasLaterBackend(former)
        {
            harms.append(
                "\(upstream.name) will start with its first backend, although it last used \(former); a rollback restores that"
            )
        }
    }

    private mutating func judgeSwitch(
        of subject: String, _ names: Versions<[String]>, _ difference: ConfigurationDifference,
        _ forecast: BackendForecast
    ) {
        guard names.old.isEmpty || names.old.contains(where: { !forecast.serving($0).isEmpty }) else { return }
        for name in names.added where !forecast.willServe(name) {
            report(
                "this sends \(subject) to \(name), which has no working backend",
                isDanger: forecast.isEssential(name).new)
        }
        // Modes belong to the name of an upstream, and its selection passes on only if it is removed.
        let states = difference.states
        guard let former = names.removed.first, let name = names.added.first, difference.upstreams.old[name] == nil,
            let upstream = difference.upstreams.new[name]
        else { return }
        if let old = difference.upstreams.old[former] {
            let isRenamed: Bool = !Set(old.entries).isDisjoint(with: upstream.entries)
            if isRenamed {
                judgeSettings(Versions(old, upstream), states.old)
            } else {
                judgeEncryption(Versions(old, upstream))
            }
        }
        for address in upstream.backends.map(\.address) where states.new.mode(of: address, in: name) == .enabled {
            let mode = states.old.mode(of: address, in: former)
            if mode != .enabled {
                harms.append("\(address) is \(mode.rawValue) in \(former), but will serve in \(name)")
            }
        }
        if let selected = states.old.selectedBackends[former], upstream.hasLaterBackend(selected),
            states.new.selectedBackends[name] != selected,
            states.new.inheritedSelection(of: name, among: difference.configurations.new.upstreams) != selected
        {
            harms.append("\(former) has selected \(selected), but \(name) will start with its first backend")
        }
    }
}

extension Upstream {
    fileprivate var checksApplication: Bool { health.map { $0.probe != .tcp || $0.port != nil } ?? false }

    fileprivate var detectsFailuresLate: Bool {
        health.map { $0.interval.seconds * Double(max($0.fall, $0.rise)) > 300 } ?? false
    }

    fileprivate func hasLaterBackend(_ address: BackendAddress) -> Bool {
        backends.dropFirst().contains { $0.address == address }
    }
}
