import Configuration
import HTTP
import Model
import Posix
import State
import TLS
import VirtualIPModel

extension ChangeReview {
    mutating func judge(_ difference: ConfigurationDifference, _ report: ProbeReport, at now: WallTime) {
        let (configurations, findings) = (difference.configurations, report.findings)
        baseRevision = difference.states.old.revision.number
        probes = findings.map(\.text)
        skippedNodes = report.skipped.map { node, reason in "\(node) (\(reason))" }.sorted()
        judgeFailedProbes(findings, difference)
        let forecast = BackendForecast(difference, findings)
        let context: RouteContext = RouteContext(difference, forecast)
        judgeAddresses(configurations, forecast)
        judgeListeners(context, at: now)
        describeOrders(configurations)
        judgeUpstreams(difference, forecast)
        judgeRoutes(context)
        judgeRedirects(context)
        judgeCompleteness(context)
        for provider in difference.authProviders { judge(provider) }
        judgeRateLimits(configurations.map(\.rateLimits))
        judge(configurations.map(\.clients))
        judgeEmptyAllowLists(difference.states.map(\.sources))
        if let feature = difference.featureEndingWayBack { warnings.append(Release.wayBackNotice(for: feature)) }
        judgeNewParts(difference.states.map(\.sources.keys).added, configurations.new.partGrants)
        describeChanges(
            of: "the gateway",
            [
                "clients": configurations.differ(in: \.clients),
                "tracing": configurations.differ(in: \.tracing) || configurations.differ(in: \.traceExport),
                "notifications": configurations.differ(in: \.notifications),
                "parts": configurations.differ(in: \.partGrants),
                "withoutQuorum": configurations.differ(in: \.withoutQuorum),
                "pauseTolerance": configurations.differ(in: \.pauseTolerance),
                "the distribution of addresses": configurations.differ(in: \.spreadsAddresses)
                    || configurations.differ(in: \.isAnycast),
            ])
    }

    mutating func describeChanges(of subject: String, _ keys: KeyValuePairs<String, Bool>) {
        let changed = keys.filter(\.value).map(\.key)
        if !changed.isEmpty { effects.append("changes \(changed.joined(separator: ", ")) of \(subject)") }
    }

    /// Reports the settings that serve or protect now, and that the change takes away.
    mutating func judgeLosses(of subject: String, _ keys: KeyValuePairs<String, Bool>) {
        let lost: [String] = keys.filter(\.value).map(\.key)
        if !lost.isEmpty { harms.append("this removes \(lost.joined(separator: ", ")) from \(subject)") }
    }

    mutating func describe(_ noun: String, _ names: Versions<[String]>) {
        effects += names.added.map { "adds \(noun) \($0)" } + names.removed.map { "removes \(noun) \($0)" }
    }

    /// Judges the probes of everything but backends. The files of a new site may be deployed after its route.
    private mutating func judgeFailedProbes(_ findings: [ProbeReport.Finding], _ difference: ConfigurationDifference) {
        let failures: [ProbeReport.Finding] = findings.filter { $0.result.upstream == nil && !$0.failedOn.isEmpty }
        if failures.isEmpty { return }
        let newSites: Set<String> = Set(difference.rootsOfNewSites.map(ProbeResult.subject(ofDirectory:)))
        for failure in failures { report(failure.text, isDanger: !newSites.contains(failure.result.subject)) }
    }

    /// Where teams have grants, a further file in their directory must not become trusted unnoticed.
    private mutating func judgeNewParts(_ names: [String], _ grants: [PartGrant]) {
        guard !grants.isEmpty else { return }
        for name in Set(names).subtracting(grants.map(\.name) + [PartName.main]).sorted() {
            dangers.append("the new part \(name) has no grant, so it can use every host, secret and file")
        }
    }

    private mutating func judgeAddresses(_ configurations: Versions<GatewayConfiguration>, _ forecast: BackendForecast)
    {
        let addresses = configurations.map { $0.virtualAddresses.map(\.description) }
        describe("address", addresses)
        if configurations.old.withoutQuorum == .hold, configurations.new.withoutQuorum != .hold {
            harms.append("no node will hold the virtual addresses without a quorum any more")
        }
        if case let removed = addresses.removed, !removed.isEmpty {
            let noun = removed.count == 1 ? "address" : "addresses"
            dangers.append(
                "this removes the virtual \(noun) \(listing(removed)), which virtualAddresses does not list: clients will get no response"
            )
        }
        for address in configurations.old.virtualAddresses where configurations.new.virtualAddresses.contains(address) {
            let rule = configurations.map { $0.addressRules[address] ?? AddressRule() }
            describeChanges(
                of: "address \(address)",
                [
                    "needs": rule.differ(in: \.needs), "prefer": rule.differ(in: \.preferredNode),
                    "exclusive": rule.differ(in: \.isExclusive),
                    "the network": configurations.differ(in: { $0.addressNetworks[address] }),
                ])
            if rule.old != rule.new, rule.new.isExclusive,
                let unmet = rule.new.needs.first(where: { !forecast.willServe($0) })
            {
                dangers.append("\(address) needs \(unmet), which has no working backend: no node will hold it")
            }
            if !rule.old.needs.isEmpty, rule.new.needs.isEmpty {
                harms.append(
                    "this removes the needs of \(address): it may move to a node without \(listing(rule.old.needs))")
            }
        }
    }
}

extension ConfigurationDifference {
    /// The directories that take no requests from an upstream or from another directory.
    fileprivate var rootsOfNewSites: Set<String> {
        let replacing: [String] = routes.compactMap { change in
            guard let old = change.old, old.files != nil || !old.upstreams.isEmpty else { return nil }
            return change.new?.files?.root
        }
        return Set(configurations.new.fileRoots.keys).subtracting(replacing)
    }
}
