import HTTP
import Model
import Posix
import State
import TLS

extension ChangeReview {
    /// A certificate that was issued a moment ago is not valid yet if the CA's clock is ahead by up to this much.
    private static let clockToleranceSeconds: Int = 60

    mutating func judge(
        storing certificate: CertificateSummary, as name: String, _ state: ClusterState,
        _ configuration: GatewayConfiguration?, at now: WallTime
    ) {
        guard let stored = state.secrets.certificates[name], let current = CertificateSummary(pem: stored.chain) else {
            return effects.append("adds certificate \(name) for \(listing(certificate.names))")
        }
        effects.append("replaces certificate \(name) with one for \(listing(certificate.names))")
        guard let configuration else { return }
        for listener in configuration.listeners {
            let names = listener.tls?.storedCertificates.map(\.name) ?? []
            guard names.contains(name) else { continue }
            // Parsing the other certificates is worthwhile only if they must cover a host now.
            let others =
                current.names.allSatisfy(certificate.covers) ? [] : state.summaries(of: names.filter { $0 != name })
            let substitutes = others.filter { other in !other.names.contains(where: certificate.covers) }
            judge(Versions([current], [certificate] + substitutes), of: listener, configuration, at: now)
        }
    }

    mutating func describeOrders(_ configurations: Versions<GatewayConfiguration>) {
        let known: Set<String> = Set(configurations.old.managedNames().map(\.name))
        let added: [ACMEManagedName] = configurations.new.managedNames().filter { !known.contains($0.name) }
        for (directory, names) in Dictionary(grouping: added, by: \.directory).sorted(by: { $0.key < $1.key }) {
            let noun: String = names.count == 1 ? "a certificate" : "certificates"
            let server: String = HTTPURL(directory)?.hostPort.host ?? directory
            effects.append("orders \(noun) for \(listing(names.map(\.name))) from \(server)")
        }
    }

    /// Judges each host that has a valid certificate now and still has a route afterwards.
    mutating func judge(
        _ certificates: Versions<[CertificateSummary]>, of listener: Listener, _ configuration: GatewayConfiguration,
        at now: WallTime
    ) {
        let seconds = Int(now.secondsSince1970)
        let routed = Set(configuration.routes(of: listener).flatMap(\.hosts))
        let servesAnyHost = listener.forwarding != nil || routed.contains(.any)
        let reservation: String = listener.tls?.settings.certificateDirectory.map { ", unless \($0) has one" } ?? ""
        for current in certificates.old where current.isValid(at: seconds) && !certificates.new.contains(current) {
            let named = current.names.filter { name in servesAnyHost || routed.contains { $0.covers(.exact(name)) } }
            let hosts = Set(named + routed.map(\.description).filter(current.covers)).sorted()
            let lost = configuration.uncovered(hosts, on: listener, with: certificates.new)
            if !lost.isEmpty {
                report(
                    "this leaves \(listing(lost)) without a certificate\(reservation): clients will get a TLS error",
                    isDanger: listener.tls?.settings.certificateDirectory == nil)
            }
            for next in certificates.new
            where !certificates.old.contains(next) && (current.names.isEmpty || hosts.contains(where: next.covers)) {
                judge(Versions(current, next), at: seconds)
            }
        }
    }

    private mutating func judge(_ certificate: Versions<CertificateSummary>, at seconds: Int) {
        let (old, new) = (certificate.old, certificate.new)
        let subject = "the new certificate" + (new.names.isEmpty ? "" : " for \(listing(new.names))")
        let (start, end) = (
            WallTime(secondsSince1970: new.notBeforeSeconds), WallTime(secondsSince1970: new.notAfterSeconds)
        )
        let soon: Int = min(seconds + Minimum.certificateSeconds, new.notAfterSeconds)
        let addedIntermediates: [Range<Int>] = certificate.map(\.intermediates).added
        if new.notAfterSeconds <= seconds {
            dangers.append("\(subject) expired on \(end.day): clients will reject it")
        } else if new.notBeforeSeconds > seconds + Self.clockToleranceSeconds {
            dangers.append("\(subject) is not valid before \(start): clients will reject it")
        } else if certificate.turnsOff(\.isForServers) {
            dangers.append("\(subject) is not meant for servers: clients will reject it")
        } else if new.isSelfSigned, !old.isSelfSigned {
            dangers.append("\(subject) is self-signed: clients will reject it")
        } else if certificate.turnsOff(\.hasAlternativeNames) {
            dangers.append("\(subject) has no subject alternative name: browsers will reject it")
        } else if addedIntermediates.contains(where: { !$0.overlaps(seconds...seconds + Self.clockToleranceSeconds) }) {
            dangers.append("an intermediate of \(subject) is not valid now: clients will reject it")
        } else if certificate.turnsOn(\.intermediates.isEmpty) {
            dangers.append(
                "the chain of \(subject) lacks an intermediate: clients will reject it unless they trust its issuer")
        } else if new.notBeforeSeconds > seconds {
            harms.append("\(subject) is not valid before \(start): clients may reject it until then")
        } else if addedIntermediates.contains(where: { $0.upperBound < soon }) {
            harms.append("an intermediate of \(subject) expires soon: clients will then reject it")
        } else if old.authority != new.authority, !old.isSelfSigned {
            harms.append("\(subject) is from another CA: clients that do not trust that one will reject it")
        } else if new.notAfterSeconds < old.notAfterSeconds, new.notAfterSeconds - seconds < Minimum.certificateSeconds
        {
            harms.append("\(subject) expires on \(end.day), before the present one")
        }
    }
}

extension GatewayConfiguration {
    /// Returns the hosts that neither the certificates nor those that the listener orders by ACME cover.
    func uncovered(_ hosts: [String], on listener: Listener, with certificates: [CertificateSummary]) -> [String] {
        let ordered: [String] = listener.tls?.acme.map { names(of: listener, $0) } ?? []
        let covered: Set<String> = Set(certificates.flatMap(\.names) + ordered)
        return hosts.filter { covered.isDisjoint(with: CertificateSummary.names(covering: $0)) }
    }
}

extension ClusterState {
    package func summaries(of certificates: [String]) -> [CertificateSummary] {
        certificates.compactMap { secrets.certificates[$0] }.compactMap { CertificateSummary(pem: $0.chain) }
    }
}
