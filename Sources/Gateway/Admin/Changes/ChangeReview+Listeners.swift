import Configuration
import Model
import Posix
import TLS

extension ChangeReview {
    mutating func judgeListeners(_ context: RouteContext, at now: WallTime) {
        let difference: ConfigurationDifference = context.difference
        let configurations = difference.configurations
        harms += context.survey.finders.map { Self.conflictsOfCertifiedRedirects(in: $0, context) }.added
        guard configurations.differ(in: \.listeners) else { return }
        judgeAddedListeners(context)
        describe(
            "listener",
            configurations.map { configuration in configuration.listeners.map { "\($0.name) on port \($0.port)" } })
        for listener in configurations.old.listeners {
            guard let closing = Self.closedPort(of: listener, configurations) else { continue }
            // A TCP listener is a service of its own, like a route, whereas other routes rely on an HTTP listener.
            let endsService: Bool =
                listener.forwarding != nil && !configurations.new.listeners.contains { $0.name == listener.name }
            if endsService { harms.append(closing) } else { dangers.append(closing) }
        }
        for listener in difference.listeners where listener.old != listener.new {
            let subject = "port \(listener.old.port)"
            describeChanges(
                of: "listener \(listener.new.name)",
                [
                    "addresses": listener.differ(in: \.addresses), "ipv6": listener.differ(in: \.servesIPv6),
                    "tls": listener.differ(in: \.tls),
                    "redirectTo": listener.differ(in: \.redirectTo), "http2": listener.differ(in: \.http2),
                    "proxyProtocolFrom": listener.differ(in: \.proxyProtocolSources),
                    "clients": listener.differ(in: \.proxies),
                    "forwardTo": listener.differ(in: \.forwarding),
                ])
            judgeProtocol(listener, subject)
            if listener.differ(in: \.redirectTo) { judgeRedirect(of: listener.new, difference) }
            if listener.differ(in: \.redirectCertifiedTo) {
                judgeCertifiedRedirect(of: listener.new, difference, at: now)
            }
            judge(
                Versions(
                    listener.old.proxies ?? configurations.old.clients.proxies,
                    listener.new.proxies ?? configurations.new.clients.proxies))
            if let old = listener.old.tls, let new = listener.new.tls { judge(Versions(old, new), subject) }
            if let old = listener.old.forwarding, let new = listener.new.forwarding {
                judge(Versions(old, new), subject, context)
            }
            if let certificates = difference.certificates[listener.new.name] {
                judge(certificates, of: listener.new, configurations.new, at: now)
            }
        }
    }

    private mutating func judgeAddedListeners(_ context: RouteContext) {
        let finders: Versions<RouteFinder> = context.survey.finders
        let (old, new) = (finders.old.configuration, finders.new.configuration)
        let added: [Listener] = new.httpListeners.filter { listener in
            listener.redirectTo == nil && !old.listeners.contains { known in known.name == listener.name }
        }
        guard new.httpListeners.count > old.httpListeners.count, !added.isEmpty else { return }
        if old.requiresClientCertificates, !new.requiresClientCertificates,
            new.routes.contains(where: \.listeners.isEmpty)
        {
            dangers.append("a new listener will serve routes without the client certificates that they need now")
        }
        for place in finders.old.tiedPlaces {
            let own: String = finders.old.index[place].listeners[0]
            for listener in added {
                let isOpen: Bool = context.isBypassed(place, of: finders.old, on: own) { request in
                    finders.new.choice(for: request, on: listener.name)
                }
                guard isOpen else { continue }
                let key: RouteKey = finders.old.index.scope(at: place).key
                dangers.append(
                    "port \(listener.port) will serve \(key) without its access rules; add it to the route's listeners")
            }
        }
    }

    private static func closedPort(of listener: Listener, _ configurations: Versions<GatewayConfiguration>) -> String? {
        let virtual = configurations.map(\.virtualAddresses)
        let removed = virtual.removed
        let addresses = (listener.addresses.isEmpty ? virtual.old.filter(listener.isServed) : listener.addresses).filter
        { !removed.contains($0) }
        for port in listener.ports {
            let successors = configurations.new.listeners.filter { $0.ports.contains(port) }
            let unserved = addresses.first { address in
                !successors.contains { $0.isServed(on: address) }
            }
            guard successors.isEmpty || unserved != nil else { continue }
            let place = successors.isEmpty ? "" : unserved.map { " on \($0)" } ?? ""
            return "this closes port \(port) of the listener \(listener.name)\(place): its clients will be refused"
        }
        return nil
    }

    private mutating func judgeRedirect(of listener: Listener, _ difference: ConfigurationDifference) {
        let configurations: Versions<GatewayConfiguration> = difference.configurations
        guard let target = configurations.new.listeners.first(where: { $0.name == listener.redirectTo }),
            let tls = target.tls
        else { return }
        if tls.settings.clientCertificates?.isRequiredForAllHosts == true {
            harms.append("port \(listener.port) will redirect to \(target.name), which requires client certificates")
        }
        guard tls.settings.certificateDirectory == nil, !difference.hasUnopenedFiles else { return }
        let certificates: [CertificateSummary] = difference.certificates[target.name]?.new ?? []
        let served: Set<HostPattern> = Set(configurations.old.routes(of: listener).flatMap(\.hosts))
        let redirected: [HostPattern] = configurations.new.routes(of: target).filter { !$0.precedesRedirects }.flatMap(
            \.hosts)
        // A certificate's names do not include its IP addresses.
        let hosts: [String] = served.intersection(redirected).subtracting([.any]).map(\.description).filter {
            IPAddress($0) == nil
        }
        let lost: [String] = configurations.new.uncovered(hosts.sorted(), on: target, with: certificates)
        if !lost.isEmpty { dangers.append("this redirects \(listing(lost)) to HTTPS without a certificate") }
    }

    private mutating func judgeCertifiedRedirect(
        of listener: Listener, _ difference: ConfigurationDifference, at now: WallTime
    ) {
        let configuration: GatewayConfiguration = difference.configurations.new
        guard let target = configuration.listeners.first(where: { $0.name == listener.redirectCertifiedTo }) else {
            return
        }
        effects.append("redirects each host from port \(listener.port) to HTTPS once it has a certificate")
        effects.append("needs port \(target.port) open in your firewalls, and any proxy in front in trustedProxies")
        let subject: String = "port \(listener.port) will redirect to \(target.name)"
        for certificate in difference.certificates[target.name]?.new ?? []
        where !certificate.isValid(at: Int(now.secondsSince1970)) {
            dangers.append("\(subject), whose certificate for \(listing(certificate.names)) is not valid now")
        }
    }

    /// With `redirectCertifiedTo`, a client may reach a site through either listener, so its rules must hold on both.
    private static func conflictsOfCertifiedRedirects(in finder: RouteFinder, _ context: RouteContext) -> [String] {
        finder.configuration.certifiedRedirects.flatMap { plain, secure -> [String] in
            finder.tiedPlaces.compactMap { place -> String? in
                let (rule, key): (Route, RouteKey) = (finder.index[place], finder.index.scope(at: place).key)
                guard rule.listeners.contains(plain.name) != rule.listeners.contains(secure.name) else { return nil }
                if rule.listeners.contains(secure.name) {
                    let isOpen: Bool = context.isBypassed(place, of: finder, on: secure.name) { request in
                        finder.choice(for: request, on: plain.name)
                    }
                    guard isOpen else { return nil }
                    return "port \(plain.port) will serve \(key) without its access rules; remove the route's listeners"
                }
                if rule.precedesRedirects { return nil }
                return
                    "port \(plain.port) will redirect to \(secure.name), where the route \(key) and its rules do not apply"
            }
        }
    }

    private mutating func judgeProtocol(_ listener: Versions<Listener>, _ subject: String) {
        let name = listener.map(\.protocolName)
        guard name.old == name.new else {
            return dangers.append(
                "this switches \(subject) from \(name.old) to \(name.new): its present clients may fail")
        }
        if case let lost = listener.map({ Array($0.proxyProtocolSources) }).uncovered, !lost.isEmpty {
            harms.append("\(subject) will refuse the load balancers in \(listing(lost))")
        }
        if listener.turnsOn(\.addresses.isEmpty) {
            dangers.append(
                "\(subject) will be open on all addresses, instead of only \(listing(listener.old.addresses))")
        }
        if listener.old.supportsHTTP2, !listener.new.supportsHTTP2 {
            harms.append("this turns HTTP/2 off on \(subject): gRPC clients will fail")
        }
        if listener.old.redirectTo != nil, listener.new.redirectCertifiedTo != nil {
            harms.append("\(subject) will serve hosts that have no certificate without TLS, instead of redirecting")
        }
        if listener.old.redirectTarget != nil, listener.new.redirectTarget == nil, listener.new.tls == nil {
            dangers.append("\(subject) will serve its routes without TLS, instead of redirecting")
        }
    }

    private mutating func judge(_ tls: Versions<ListenerTLS>, _ subject: String) {
        let clients = tls.map(\.settings.clientCertificates)
        let policies: Versions<ClientCertificatePolicy?> = clients.map { settings in
            settings.map { ClientCertificatePolicy($0) }
        }
        if let hosts = clients.new?.hosts, policies.new?.requiresMore(than: policies.old) == true {
            let scope: String = hosts.isEmpty ? "" : " for \(listing(hosts))"
            harms.append("\(subject) will refuse clients without a certificate\(scope)")
        }
        if policies.old?.requiresMore(than: policies.new) == true {
            dangers.append("\(subject) will admit clients without a certificate")
        } else if let old = clients.old, old.authority != clients.new?.authority {
            harms.append("\(subject) will no longer trust \(old.authority) for client certificates")
        } else if clients.old?.revocationLists != nil, clients.new?.revocationLists == nil {
            dangers.append("\(subject) will admit clients whose certificates are revoked")
        }
        if let old = tls.old.acme, let new = tls.new.acme, !new.names.isEmpty,
            case let lost = Versions(old.names, new.names).removed, !lost.isEmpty
        {
            harms.append("\(subject) will no longer get certificates for \(listing(lost))")
        }
        if tls.turnsOn({ $0.settings.unknownName == .refuse }) {
            harms.append("\(subject) will refuse clients that ask for a name without a certificate")
        }
        judgeLosses(
            of: subject,
            [
                "strictTransport": tls.turnsOff { $0.strictTransport != nil },
                "entries of alpn": !tls.map(\.settings.forwardedProtocols).removed.isEmpty,
            ])
        let admitsTLS12 = tls.map { $0.settings.minimumVersion == .tls12 && $0.settings.profile != .modern }
        if admitsTLS12.old, !admitsTLS12.new { harms.append("\(subject) will refuse clients without TLS 1.3") }
        if let directory = tls.old.settings.certificateDirectory, directory != tls.new.settings.certificateDirectory {
            harms.append("\(subject) will no longer serve the certificates in \(directory)")
        }
        if let directory = tls.old.acme?.effectiveDirectory, directory != tls.new.acme?.effectiveDirectory {
            harms.append("\(subject) will no longer get certificates from \(directory)")
        }
    }

    private mutating func judge(_ forwarding: Versions<TCPForwarding>, _ subject: String, _ context: RouteContext) {
        harms += context.networks.losses(allow: forwarding.map(\.allow), deny: forwarding.map(\.deny)).map {
            "\(subject) \($0)"
        }
        let rules: Versions<RouteBehavior> = forwarding.map { RouteBehavior(allow: $0.allow, deny: $0.deny) }
        if let opening = context.access.opening(rules, isEdit: true) {
            dangers.append(opening.description(for: subject))
        }
        if forwarding.differ(in: \.keepsPort) { harms.append("\(subject) will connect to other ports of its backends") }
        judgeLimit("idleTimeout of \(subject)", forwarding.map(\.idleTimeout), below: Minimum.tunnelTimeout)
        guard case .byServerName(let old) = forwarding.old.destination,
            case .byServerName(let new) = forwarding.new.destination
        else { return }
        let lost = old.keys.filter { name in new[.any] != old[name] && !new.keys.contains { $0.covers(name) } }
        if !lost.isEmpty { harms.append("this removes \(listing(lost.map(\.description).sorted())) from \(subject)") }
    }
}

extension Listener {
    fileprivate var protocolName: String {
        let name = forwarding == nil ? (tls == nil ? "HTTP" : "HTTPS") : (tls == nil ? "TCP" : "TLS")
        return proxyProtocolSources.isEmpty ? name : "\(name) with the PROXY protocol"
    }
}

extension RouteFinder {
    /// The places of the routes that name their listeners.
    fileprivate var tiedPlaces: [RouteIndex.Place] {
        configuration.routesByFile.allSatisfy(\.listenerLists.isEmpty) ? [] : index.places { !$0.listeners.isEmpty }
    }
}

extension GatewayConfiguration {
    fileprivate var requiresClientCertificates: Bool {
        let serving: [Listener] = httpListeners.filter { listener in listener.redirectTo == nil }
        return !serving.isEmpty
            && serving.allSatisfy { listener in listener.tls?.settings.clientCertificates?.isRequiredForAllHosts == true
            }
    }
}
