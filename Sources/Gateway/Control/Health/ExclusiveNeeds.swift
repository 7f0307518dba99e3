import Model
import Posix
import State
import VirtualIPModel

/// Derives from the probes of this process how long it may claim and keep each exclusive address. This is a pure value.
///
/// A pass expires, because a verdict stays as it is while the process is paused or cannot run its checks.
package struct ExclusiveNeeds: Sendable {
    package typealias Pass = ExclusiveAddressPass

    /// A holder's probes may be this late in all, as on a busy machine.
    private static let allowedDelay = Nanoseconds.seconds(2)

    private var needs: [IPAddress: [String]] = [:]
    private var backends: [String: [BackendKey]] = [:]
    private var checks: [BackendKey: (check: HealthCheck, pass: Pass)] = [:]

    package init() {}

    /// An address needs all of its upstreams, and any backend of each.
    package var passes: [IPAddress: Pass] {
        let byUpstream = backends.mapValues { keys in Self.combine(keys.compactMap { checks[$0]?.pass }, with: max) }
        return needs.mapValues { upstreams in Self.combine(upstreams.map { byUpstream[$0] ?? .expired }, with: min) }
    }

    /// Until a backend's first result, a holder keeps its address, so that an upgrade or a new rule interrupts nobody.
    ///
    /// - Parameter hasJustPassed: Whether the address may also be claimed until then.
    package mutating func adopt(
        _ configuration: GatewayConfiguration, _ state: ClusterState, at now: Instant,
        hasJustPassed: (BackendKey) -> Bool = { _ in false }
    ) {
        needs = configuration.addressRules.filter(\.value.isExclusive).mapValues(\.needs)
        let needed = Set(needs.values.joined())
        let previous = checks
        (backends, checks) = ([:], [:])
        for upstream in configuration.upstreams where needed.contains(upstream.name) {
            guard let check = upstream.health else { continue }
            let serving = upstream.servingBackends(in: state)
            backends[upstream.name] = serving
            for backend in serving {
                var initial = Self.pass(of: check, from: now, to: now)
                if !hasJustPassed(backend) { initial.claimUntil = .zero }
                checks[backend] = (check, previous[backend]?.pass ?? initial)
            }
        }
    }

    /// Returns false if no exclusive address needs the backend.
    package mutating func record(_ probe: EvaluatedProbeResult, at now: Instant) -> Bool {
        guard let check = checks[probe.backend]?.check else { return false }
        if let verdict = probe.verdict, verdict.status != .up {
            checks[probe.backend]?.pass = .expired
        } else if probe.result.isSuccess == true {
            checks[probe.backend]?.pass = Self.pass(of: check, from: probe.startedAt, to: now)
        } else {
            checks[probe.backend]?.pass.claimUntil = .zero
        }
        return true
    }

    /// A pass counts from the start of its probe, because the result may have waited during a pause.
    private static func pass(of check: HealthCheck, from start: Instant, to end: Instant) -> Pass {
        let nextResultDue: Instant = start + check.interval + check.timeout
        let detectionTime: Nanoseconds = max(check.interval, check.timeout) * UInt64(check.fall) + check.timeout
        return Pass(
            claimUntil: min(nextResultDue, end + check.interval * 2), keepUntil: start + detectionTime + allowedDelay)
    }

    private static func combine(_ passes: [Pass], with choose: (Instant, Instant) -> Instant) -> Pass {
        passes.reduce(passes.first ?? .expired) { result, pass in
            Pass(
                claimUntil: choose(result.claimUntil, pass.claimUntil),
                keepUntil: choose(result.keepUntil, pass.keepUntil))
        }
    }
}
