import Admin
import Configuration
import HTTP
import Model
import Posix
import Proxy
import State
import TLS
import VirtualIP

/// Validates and applies the files that are uploaded through the admin API.
extension NodeAdminServices {
    func servedFiles() -> AssembledConfiguration? { dataPlane.files }

    func explain(
        _ request: RequestToExplain, _ configuration: GatewayConfiguration, _ consumers: APIConsumers,
        usableBackends: (String) -> [String]
    ) -> Result<ExplanationDocument, RequestToExplainError> {
        let servers: [String: TLSServerContext] = tlsServers()
        let lostHosts: [String: CertifiedHosts] = dataPlane.withState { $0.hostsOfLostCertificates }
        let explain = ExplanationDocument.explainer(tlsServers: servers, hostsOfLostCertificates: lostHosts) {
            dataPlane.withState { $0.consumers }
        }
        return explain(request, configuration, consumers, usableBackends)
    }

    func tlsServers() -> [String: TLSServerContext] { dataPlane.withState { $0.tlsServers } }

    func apply(_ upload: ConfigurationUpload, _ completion: @escaping AdminCompletion<AppliedConfiguration>) {
        if upload.options.request?.isAbandoned == true { return completion(.failure(.abandoned)) }
        let (proposal, warnings): (ConfigurationProposal, [String])
        do throws(AdminError) { (proposal, warnings) = try makeProposal(upload) } catch {
            return completion(.failure(error))
        }
        let files = upload.files.map { (name: $0.displayName, configuration: proposal.ownSettings(of: $0)) }
        if upload.isUntrusted { return completion(preview(proposal, files, warnings: warnings)) }
        checkSecrets(of: files, orFail: completion) { [proposal, warnings] in
            let difference = self.difference(of: proposal)
            let isStarted = probe(difference, for: upload.options.request) { report in
                let review = ChangeReview(of: .configuration(difference, report), at: .now())
                if upload.options.refuses(review) { return completion(.failure(.harmful(review))) }
                let finish: AdminCompletion<ConfigurationRevision?> = { result in
                    completion(result.map { AppliedConfiguration(revision: $0, review: review, warnings: warnings) })
                }
                if upload.options.isDryRun { return finish(.success(nil)) }
                // A secret may have been replaced or removed during the probe.
                checkSecrets(of: files, orFail: completion) {
                    commit(proposal, if: CommandPrecondition(secretsOf: files.map(\.configuration)), finish)
                }
            }
            if !isStarted { completion(.failure(.overloaded)) }
        }
    }

    /// Returns false if too many probes are waiting.
    private func probe(
        _ difference: ConfigurationDifference, for request: PendingRequest?,
        _ completion: @escaping @Sendable (ProbeReport) -> Void
    ) -> Bool {
        let plan = ProbePlan(difference)
        if let report = request?.report(for: plan) {
            completion(report)
            return true
        }
        return context.probes.probe(difference) { report in
            request?.record(report, for: plan)
            completion(report)
        }
    }

    private func commit(
        _ proposal: ConfigurationProposal, if precondition: CommandPrecondition?,
        _ completion: @escaping AdminCompletion<ConfigurationRevision?>
    ) {
        if proposal.upload.options.request?.isAbandoned == true { return completion(.failure(.abandoned)) }
        let command: ClusterStateCommand = conditional(proposal.command(at: .now()), on: precondition)
        propose(command, needing: proposal.levelRequirement, by: proposal.upload.author) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .configured(let revision): .success(revision)
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .applied, .unchanged, .keyChanged:
                        preconditionFailure("unexpected outcome of a configuration change")
                    }
                })
        }
    }

    func difference(of proposal: ConfigurationProposal) -> ConfigurationDifference {
        let state = proposal.upload.baseState ?? view.current?.state ?? ClusterState()
        var difference = proposal.difference(
            from: state, reusing: dataPlane.files, router: StandaloneRouteMatcher.self, at: .now())
        difference.hasUnopenedFiles = !mayOpenFiles(of: proposal)
        if difference.hasUnopenedFiles { return difference }
        let redirected: [Versions<Listener>] = difference.listeners.filter {
            $0.differ(in: \.redirectTo) || $0.differ(in: \.redirectCertifiedTo)
        }
        let targets: [Listener] = difference.configurations.new.listeners.filter { target in
            redirected.contains { $0.new.redirectTarget == target.name }
        }
        for listener in targets.map({ Versions($0, $0) }) + difference.listeners {
            guard let old = listener.old.tls, let new = listener.new.tls,
                targets.contains(listener.new) || old.storedCertificates != new.storedCertificates
                    || old.settings.certificates != new.settings.certificates
            else { continue }
            difference.certificates[listener.new.name] = Versions(old, new).map { tls in
                let chains = tls.settings.certificates.compactMap { try? PEMFile.certificates($0.certificate) }
                return chains.compactMap { CertificateSummary($0) }
                    + state.summaries(of: tls.storedCertificates.map(\.name))
            }
        }
        return difference
    }

    /// Validates the uploaded files against the running node. Only newly introduced mistakes are errors; those already
    /// in the current configuration are warnings.
    private func makeProposal(_ upload: ConfigurationUpload) throws(AdminError) -> (
        ConfigurationProposal, warnings: [String]
    ) {
        let (served, servedFiles) = (dataPlane.configuration, dataPlane.files)
        let proposal = try ConfigurationProposal(upload, reusing: servedFiles)
        let (added, kept) = proposal.unsafeSettings(reusing: servedFiles, on: node)
        var (errors, warnings) = (added.map(\.description), kept.map(\.description) + proposal.warnings)
        let coverage: CertificateCoverage = dataPlane.withState { $0.certificateCoverage }
        var certifiedNames: [String: [String]] = coverage.names
        let opensFiles: Bool = mayOpenFiles(of: proposal)
        for (file, loaded) in proposal.files {
            let configuration = loaded.value
            var own = proposal.ownSettings(of: file)
            var conflicts: [String] = []
            if file.name == PartName.main {
                // The hosts of parts get ACME certificates too.
                own.routes = proposal.assembled.merged.routes
                conflicts =
                    node.conflicts(
                        withVirtual: configuration.virtualAddresses.filter {
                            served?.virtualAddresses.contains($0) != true
                        },
                        members: MemberDirectory(of: view.current, node))
                    + node.withoutQuorumConflicts(with: configuration)
                warnings += unknownPreferredNodes(of: configuration)
                warnings += ListenAddressSet(node: node, gateway: proposal.assembled.merged).warnings
                if served?.withoutQuorum == .hold, configuration.withoutQuorum != .hold {
                    warnings += lostFailoverWarnings
                }
                if served?.isAnycast != true {
                    conflicts += configuration.anycastConflicts(withUnrouted: unroutedMembers)
                }
            }
            let certificates = opensFiles ? own.certificateDiagnostics(replacing: served) : CertificateDiagnostics()
            for listener in own.listeners where file.name == PartName.main {
                certifiedNames[listener.name] =
                    certificates.certifiedNames[listener.name, default: []] + storedNames(of: listener)
            }
            let paths = misreadPaths(in: file, configuration, replacing: servedFiles?[file.name]?.loaded.value, upload)
            errors +=
                (certificates.problems + conflicts).map { "\(file.displayName): \($0)" } + paths.new.map(\.description)
            let findings =
                certificates.warnings + configuration.unreachableRouteWarnings
                + configuration.strippedRateLimitHeaderWarnings
                + (opensFiles ? node.warnings(about: configuration) : [])
                + node.refusedFileRoots(of: configuration)
            warnings += findings.map { upload.files.count > 1 ? "\(file.displayName): \($0)" : $0 }
            warnings += peersWithoutPrograms(of: configuration)
            warnings += paths.known.map(\.description)
        }
        guard errors.isEmpty else { throw .invalid(errors) }
        if !node.isWitness, opensFiles {
            warnings += CertificateCoverage(of: proposal.assembled.merged, names: certifiedNames).warnings(
                replacing: coverage)
        }
        return (proposal, abridged(warnings: warnings))
    }

    /// Returns the names in the listener's certificates from `gwnode certificates add`.
    private func storedNames(of listener: Listener) -> [String] {
        let stored: [String: StoredCertificate] = view.current?.state.secrets.certificates ?? [:]
        return (listener.tls?.storedCertificates ?? []).flatMap { reference -> [String] in
            (try? Certificate.readAll(stored[reference.name]?.chain ?? []))?.first?.serverNames ?? []
        }
    }

    private func peersWithoutPrograms(of configuration: GatewayConfiguration) -> [String] {
        guard let view = view.current else { return [] }
        return MemberDirectory(of: view, node).members.flatMap { member -> [String] in
            guard let report = view.lastReports[member.id]?.vitals else { return [] }
            return configuration.missingProgramWarnings(on: member.name, isMissing: report.lacksCheckProgram)
        }
    }

    /// The node may simply not have joined yet.
    private func unknownPreferredNodes(of configuration: GatewayConfiguration) -> [String] {
        let names = MemberDirectory(of: view.current, node).members.map(\.name)
        return Set(configuration.addressRules.values.compactMap(\.preferredNode)).subtracting(names).sorted().map {
            "virtualAddresses: prefer names \($0), which is no member; the members are \(names.joined(separator: ", "))"
        }
    }

    /// Says whether failover would end without `withoutQuorum: "hold"`.
    private var lostFailoverWarnings: [String] {
        var status = reporter.sources(of: view.current, isStale: true, includesLocalBackends: false).document()
        status.withoutQuorum = nil
        let after = ClusterAvailability(status).failover()
        guard after.toleratedFailures == 0, status.failover?.toleratedFailures != 0 else { return [] }
        return [
            "without withoutQuorum: \"hold\", the failure of one machine is an outage; for failover, \(after.summary)"
        ]
    }

    /// Returns the route paths that probably do not mean what the author intended, split into new ones and those
    /// already in the current configuration.
    private func misreadPaths(
        in file: ConfigurationFile, _ configuration: GatewayConfiguration, replacing previous: GatewayConfiguration?,
        _ upload: ConfigurationUpload
    ) -> (new: [ConfigurationProblem], known: [ConfigurationProblem]) {
        let all = configuration.patternLikePathProblems(in: Array(file.source.utf8), file: file.displayName)
        if all.isEmpty || !file.isNew { return ([], all) }
        let source = Array((upload.current[file.name] ?? "").utf8)
        let known = Set(previous?.patternLikePathProblems(in: source, file: "").map(\.message) ?? [])
        return (all.filter { !known.contains($0.message) }, all.filter { known.contains($0.message) })
    }
}
