import Admin
import Model
import Posix
import Proxy
import State
import TLS

/// Manages the listeners' TLS certificates, and reloads them when the configuration or a file changes. Certificates
/// fail independently: an unusable one does not affect the others, and its last good version stays in use. A TLS
/// listener without any certificate is closed. Confined to the control thread.
final class ListenerTLSController {
    private typealias KeyPair = TLSServerSettings.CertificateFiles

    /// How long a new redirect waits, so that all nodes have opened the HTTPS port and loaded the certificate. The
    /// certificates that arrive meanwhile share one update.
    private static let redirectDelay: Nanoseconds = .seconds(1)

    private let node: NodeConfiguration
    private let publish: (ListenerSettingsMap) -> Void
    private let tickets = SessionTicketKeyRing()
    private var keyring = ReplicatedSessionTicketKeys()
    private var gateway: GatewayConfiguration?
    private var listeners: [Listener] { gateway?.listeners ?? [] }
    let acmeTable = ACMECertificateTable()
    /// The ACME certificates that each listener serves, by listener name.
    private var managed: [String: ListenerACMECertificates] = [:]
    private var stored = StoredCertificateCache()
    private var certificates = CertificateFileCache<KeyPair, ServerCertificate>(
        paths: { [$0.certificate, $0.key] },
        read: { files throws(TLSError) in try ServerCertificate(files) },
        regression: { new, old in new.regression(from: old, at: Int(WallTime.now().secondsSince1970)) })
    private var directories = CertificateFileCache<String, [KeyPair]>(
        paths: { [$0] },
        read: { [reader = CertificateDirectoryReader()] path throws(TLSError) in try reader.list(path) })
    private var authorities = CertificateFileCache<[String], ClientCABundle>(
        paths: { $0 },
        read: { paths throws(TLSError) in try ClientCABundle(paths[0], revocationLists: paths.dropFirst().first) },
        salvage: { paths, bundle in bundle.rereadingAuthorities(from: paths[0]) },
        mayBeIncomplete: { bundle, previous in bundle.isSmaller(than: previous) })
    /// The names that each listener orders by ACME.
    private var acmeNames: [String: Set<String>] = [:]
    private var unusableACMENames: Set<String> = []
    /// The certificates that cannot be loaded, by the name of each listener to which certified hosts are redirected.
    private var lost: [String: LostCertificates] = [:]
    private var routesUseClientCertificates = false
    /// The TLS state by listener name. A listener that cannot serve TLS has no entry.
    private var tlsStates: [String: ListenerTLSState] = [:]
    /// The listeners that served all hosts until now, and redirect none before `nextRedirectUpdate`.
    private var delayedRedirects: Set<String> = []
    private var nextRedirectUpdate: Instant?

    init(node: NodeConfiguration, publish: @escaping (ListenerSettingsMap) -> Void) {
        self.node = node
        self.publish = publish
    }

    func adopt(_ gateway: GatewayConfiguration) {
        let serving: Set<String> = Set(listeners.filter { $0.redirectTarget == nil }.map(\.name))
        self.gateway = gateway
        delayedRedirects = serving.intersection(listeners.filter { $0.redirectCertifiedTo != nil }.map(\.name))
        if !delayedRedirects.isEmpty { scheduleRedirectUpdate() }
        (managed, acmeNames) = ([:], [:])
        for listener in listeners {
            guard let acme = listener.tls?.acme else { continue }
            let names = gateway.names(of: listener, acme)
            managed[listener.name] = ListenerACMECertificates(acmeTable, names: names)
            acmeNames[listener.name] = Set(names)
        }
        stored.setNames(gateway.storedCertificateNames)
        let settings = listeners.compactMap(\.tls?.settings)
        routesUseClientCertificates = gateway.routesByFile.contains(where: \.usesClientCertificates)
        directories.setSources(Set(settings.compactMap(\.certificateDirectory)))
        authorities.setSources(Set(settings.compactMap(\.clientCertificates?.paths)))
        updateTLSStates()
    }

    /// Applies the certificates that operators have added to the cluster. Returns whether one in use has changed.
    func adopt(_ secrets: ReplicatedSecrets, _ keyring: EncryptionKeyring) -> Bool {
        guard stored.update(secrets.certificates, keyring) else { return false }
        updateTLSStates()
        return true
    }

    /// Applies the cluster's session ticket keys. An empty keyring is ignored.
    func adopt(_ keyring: ReplicatedSessionTicketKeys) {
        guard keyring != self.keyring, !keyring.entries.isEmpty else { return }
        self.keyring = keyring
        tickets.set(keyring.entries.map(\.key))
        Log.info("tls: rotated the session ticket key")
    }

    /// Reloads the certificate files that have changed. Returns whether any had changed.
    func refresh() -> Bool {
        let haveChanged = [directories.refresh(), certificates.refresh(), authorities.refresh()].contains(true)
        if haveChanged { updateTLSStates() }
        return haveChanged
    }

    /// Call after `acmeTable` has changed.
    func adoptACMEChange(unusableNames: Set<String>) {
        unusableACMENames = unusableNames
        scheduleRedirectUpdate()
    }

    private func scheduleRedirectUpdate() {
        guard nextRedirectUpdate == nil, listeners.contains(where: { $0.redirectCertifiedTo != nil }) else { return }
        nextRedirectUpdate = .now() + Self.redirectDelay
    }

    func updateRedirectsIfDue() {
        guard let due = nextRedirectUpdate, Instant.now() >= due else { return }
        (nextRedirectUpdate, delayedRedirects) = (nil, [])
        publishPlan()
    }

    func reload(acceptsRegressions: Bool) {
        directories.reload()
        certificates.reload(acceptsRegressions: acceptsRegressions)
        authorities.reload()
        updateTLSStates()
    }

    /// Returns the listener's TLS settings, with the certificates in its directory after the listed ones.
    private func tlsSettings(of listener: Listener) -> TLSServerSettings? {
        guard var settings = listener.tls?.settings else { return nil }
        settings.certificates += settings.certificateDirectory.flatMap { directories.entries[$0]?.value } ?? []
        settings.supportsHTTP2 = listener.supportsHTTP2
        settings.servesHTTP = listener.forwarding == nil
        settings.keepsClientCertificates =
            routesUseClientCertificates && settings.servesHTTP && settings.clientCertificates != nil
        return settings
    }

    private func updateTLSStates() {
        certificates.setSources(Set(listeners.compactMap(tlsSettings).flatMap(\.certificates)))
        let previous = tlsStates
        let usable = certificates.entries.compactMapValues(\.value)
        tlsStates = [:]
        for listener in listeners {
            guard let settings = tlsSettings(of: listener) else { continue }
            tlsStates[listener.name] = ListenerTLSState(
                listener.name, settings, certificates: usable,
                unlisted: Set(settings.certificates).subtracting(listener.tls?.settings.certificates ?? []),
                stored: (listener.tls?.storedCertificates ?? []).compactMap { reference in
                    (try? stored.entries[reference.name]?.get()).map { (reference.position, $0) }
                },
                managed: managed[listener.name],
                clients: settings.clientCertificates.flatMap { authorities.entries[$0.paths]?.value },
                previous: previous[listener.name], tickets: tickets)
        }
        publishPlan()
    }

    private func publishPlan() {
        let targets: Set<String> = Set(listeners.compactMap(\.redirectCertifiedTo))
        lost = [:]
        for listener in listeners where targets.contains(listener.name) {
            lost[listener.name] = lostCertificates(of: listener)
        }
        publish(makePlan())
    }

    private func lostCertificates(of listener: Listener) -> LostCertificates {
        var lost: LostCertificates = LostCertificates()
        guard let tls = listener.tls, let settings = tlsSettings(of: listener) else { return lost }
        let state: ListenerTLSState? = tlsStates[listener.name]
        for files in settings.certificates where state?.pairsOnFallback.contains(files) != true {
            guard state == nil || certificates.entries[files]?.value == nil else { continue }
            let chain: [Certificate]? = try? PEMFile.certificates(files.certificate)
            let isStrayKey: Bool =
                chain?.first == nil && !tls.settings.certificates.contains(files)
                && files.key == files.certificate && PEMFile.isHalfOfPair(files.certificate)
            if !isStrayKey { lost.add(chain) }
        }
        for name in tls.storedCertificates.map(\.name) where state == nil || (try? stored.entries[name]?.get()) == nil {
            lost.add(stored.chain(of: name))
        }
        if let directory = settings.certificateDirectory, directories.entries[directory]?.value == nil {
            lost.add(names: nil)
        }
        lost.add(names: Array(unusableACMENames.intersection(acmeNames[listener.name] ?? [])))
        return lost
    }

    private func makePlan() -> ListenerSettingsMap {
        let ports = Dictionary(listeners.map { ($0.name, $0.port) }) { first, _ in first }
        var plan = ListenerSettingsMap()
        for listener in listeners {
            let settings = settings(of: listener, ports)
            for port in listener.ports where listener.addresses.isEmpty { plan.set(settings, port: port) }
            for endpoint in listener.addresses.flatMap(listener.endpoints) + node.ownEndpoints(of: listener) {
                plan.set(settings, at: endpoint)
            }
        }
        return plan
    }

    private func settings(of listener: Listener, _ ports: [String: UInt16]) -> ListenerSettings? {
        let server = tlsStates[listener.name]?.server
        if listener.tls != nil, server == nil { return nil }
        return ListenerSettings(
            name: listener.name, tlsServer: server, addedFields: listener.tls?.strictTransport?.headerLine ?? "",
            redirectPort: listener.redirectTarget.flatMap { ports[$0] } ?? 0,
            redirectedHosts: redirectedHosts(of: listener),
            servesProxiedHTTPS: gateway?.servesProxiedHTTPS(on: listener) == true,
            proxyProtocolSources: listener.proxyProtocolSources,
            acceptsHTTP2: listener.supportsHTTP2 && listener.redirectTo == nil, forwardsTCP: listener.forwarding != nil,
            hasOwnAddresses: !listener.addresses.isEmpty,
            passthroughHosts: gateway.flatMap { PassthroughHosts(of: listener, in: $0) })
    }

    private func redirectedHosts(of listener: Listener) -> CertifiedHosts? {
        guard let target = listener.redirectCertifiedTo else { return nil }
        guard let gateway, let lost = lost[target], !delayedRedirects.contains(listener.name) else {
            return CertifiedHosts([])
        }
        guard let server = tlsStates[target]?.server else { return lost.hosts() }
        return lost.hosts(adding: Array(gateway.serverNames(of: listener, server)).filter(server.hasCertificate))
    }

    /// The hosts that are redirected to each listener although their certificates cannot be loaded.
    var hostsOfLostCertificates: [String: CertifiedHosts] { lost.mapValues { $0.hosts() } }

    var servers: [String: TLSServerContext] { tlsStates.mapValues(\.server) }

    // MARK: Problem reporting

    /// The expiry times of the listener certificates and client CAs in use.
    func expiries(at now: Int) -> [CertificateExpiry] {
        tlsStates.values.flatMap { state -> [CertificateExpiry] in
            let needed: [ServerCertificate] = state.certificates.filter { !state.isSuperseded($0, at: now) }
            return needed.map(\.chainExpiry) + [state.clients?.expiry].compactMap(\.self)
        }
    }

    /// The time at which each file with revocation lists is due to be replaced.
    var revocationListUpdates: [String: Int] {
        let updates: [CertificateExpiry] = tlsStates.values.compactMap { $0.clients?.nextUpdate }
        return Dictionary(updates.map { ($0.file, $0.seconds) }, uniquingKeysWith: min)
    }

    var coverage: CertificateCoverage {
        let names: [String: [String]] = tlsStates.mapValues { state in state.certificates.flatMap(\.names) }
        return gateway.map { CertificateCoverage(of: $0, names: names) } ?? CertificateCoverage()
    }

    /// Digests of the files in use. Files that could not be loaded have problems of their own.
    var fileDigests: FileDigests {
        var contents: [(path: String, digests: [[UInt8]])] = []
        for listener in listeners {
            guard let settings = listener.tls?.settings else { continue }
            if let paths = settings.clientCertificates?.paths, let bundle = authorities.entries[paths]?.value {
                contents.append((paths.joined(separator: " or "), [bundle.digest]))
            }
            if let directory = settings.certificateDirectory, let files = directories.entries[directory]?.value {
                contents.append((directory, files.compactMap { certificates.entries[$0]?.value?.digest }))
            }
            for files in settings.certificates {
                if let certificate = certificates.entries[files]?.value {
                    contents.append((files.certificate, [certificate.digest]))
                }
            }
        }
        return FileDigests(contents)
    }

    /// The expiry of each listed certificate that serves a name until ACME has one, by that name.
    var interimExpiries: [String: Int] {
        let expiries = acmeNames.flatMap { listener, names -> [(String, Int)] in
            (tlsStates[listener]?.certificates ?? []).flatMap { certificate in
                names.intersection(certificate.names).map { ($0, certificate.expiry.seconds) }
            }
        }
        return Dictionary(expiries, uniquingKeysWith: max)
    }

    /// Returns the problems with the listeners' certificates: unusable files, and certificates that expire soon.
    func problems(at now: Int) -> [CertificateProblem] {
        let truncated: [String] = certificates.truncatedFiles + authorities.truncatedFiles
        return truncated.map(CertificateProblem.init(truncatedFile:)) + listenerProblems(at: now)
    }

    private func listenerProblems(at now: Int) -> [CertificateProblem] {
        listeners.flatMap { listener -> [CertificateProblem] in
            guard let settings = tlsSettings(of: listener) else { return [] }
            let (name, served) = ("listener \(listener.name)", tlsStates[listener.name])
            let unusable =
                settings.certificates.map { files -> CertificateProblem? in
                    problem(
                        files, of: name, served, isListed: listener.tls?.settings.certificates.contains(files) == true)
                } + [
                    settings.certificateDirectory.flatMap { problem(directory: $0, of: name, isServed: served != nil) }
                ]
            let expiring = (served?.certificates ?? []).filter { $0.files != nil }.map {
                expiryProblem($0, of: listener, at: now)
            }
            let clients = [
                settings.clientCertificates.flatMap { problem($0, of: name) },
                served?.clients.flatMap {
                    CertificateProblem(
                        name, $0.expiry, at: now, effect: "client certificates are refused once it has expired")
                },
                served?.clients?.outdatedListWarning(at: now).map { CertificateProblem(name, outdatedList: $0) },
            ]
            let added = (listener.tls?.storedCertificates ?? []).map {
                problem(stored: $0.name, of: listener, isServed: served != nil, at: now)
            }
            return (unusable + expiring + added + clients).compactMap(\.self)
        }
    }

    private func problem(directory: String, of listener: String, isServed: Bool) -> CertificateProblem? {
        guard let entry = directories.entries[directory], let error = entry.problem else { return nil }
        return CertificateProblem(
            listener, "the directory \(directory)", error, isServed ? .degraded : .outage,
            effect: isServed
                ? "clients may get another certificate than they ask for" : "this node does not serve this listener",
            usesPreviousFiles: entry.value != nil)
    }

    private func expiryProblem(_ certificate: ServerCertificate, of listener: Listener, at now: Int)
        -> CertificateProblem?
    {
        if tlsStates[listener.name]?.isSuperseded(certificate, at: now) == true { return nil }
        let owner = "listener \(listener.name)"
        let hasSuccessor =
            !certificate.names.isEmpty && !certificate.names.contains { $0.hasPrefix("*") }
            && acmeNames[listener.name]?.isSuperset(of: certificate.names) == true
        return hasSuccessor
            ? CertificateProblem(owner, replacedByACME: certificate.expiry, at: now)
            : CertificateProblem(owner, certificate.chainExpiry, at: now, effect: "clients refuse expired certificates")
    }

    private func problem(stored name: String, of listener: Listener, isServed: Bool, at now: Int) -> CertificateProblem?
    {
        switch stored.entries[name] {
        case nil: nil
        case .success(let certificate):
            expiryProblem(certificate, of: listener, at: now)
        case .failure(let error):
            CertificateProblem(
                "listener \(listener.name)", "the certificate \(name)", error, isServed ? .degraded : .outage,
                effect: isServed
                    ? "clients that ask for its names get another certificate"
                    : "this node does not serve this listener", usesPreviousFiles: false)
        }
    }

    private func problem(_ files: KeyPair, of listener: String, _ served: ListenerTLSState?, isListed: Bool)
        -> CertificateProblem?
    {
        guard let entry = certificates.entries[files], let error = entry.problem else { return nil }
        let usesPreviousFiles = entry.value != nil || served?.pairsOnFallback.contains(files) == true
        let (severity, effect): (ClusterProblem.Severity, String) =
            if served == nil {
                (.outage, "this node does not serve this listener")
            } else if usesPreviousFiles {
                (.warning, "the previous one stays in use until the node restarts")
            } else if isListed || files.key != files.certificate || !PEMFile.isHalfOfPair(files.certificate) {
                (.degraded, "clients that ask for its names get another certificate")
            } else {
                (.warning, "the file is skipped")
            }
        return CertificateProblem(
            listener, "the certificate \(files.certificate)", error, severity, effect: effect,
            usesPreviousFiles: usesPreviousFiles)
    }

    private func problem(
        _ clients: TLSServerSettings.ClientCertificates, of listener: String
    ) -> CertificateProblem? {
        guard let entry = authorities.entries[clients.paths], let error = entry.problem else { return nil }
        let (severity, effect): (ClusterProblem.Severity, String) =
            switch (entry.value, clients.mode) {
            case (.some, _): (.warning, "the previous one stays in use until the node restarts")
            case (nil, .optional): (.degraded, "clients are not asked for a certificate")
            case (nil, .required) where !clients.hosts.isEmpty:
                (.outage, "this node refuses all clients of the hosts that need a certificate")
            case (nil, .required): (.outage, "this node does not serve this listener")
            }
        return CertificateProblem(
            listener, "the client CA \(clients.authority)", error, severity, effect: effect,
            usesPreviousFiles: entry.value != nil)
    }
}
