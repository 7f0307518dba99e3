import Admin
import Configuration
import Model
import Posix
import Proxy
import State

/// Validates and applies gateway files that are uploaded through the admin API.
extension NodeAdminServices {
    /// The errors that cause a configuration to be rejected, and warnings about settings that are valid but probably
    /// unintended.
    private struct ValidationFindings {
        var errors: [String] = []
        var warnings: [String] = []
    }

    func problems(in source: String, name: String) -> [String] {
        let upload = ConfigurationUpload(source: source, name: name, author: "")
        do throws(ConfigurationProblems) {
            let configuration = try GatewayConfiguration.read(Array(source.utf8), file: name)
            return validate(configuration, upload).errors + secretProblems(in: configuration, file: name)
        } catch {
            return error.problems.map(\.description)
        }
    }

    func apply(
        _ upload: ConfigurationUpload, _ completion: @escaping AdminServices.Completion<AppliedConfiguration>
    ) {
        let reading: LoadedConfiguration<GatewayConfiguration>
        do throws(ConfigurationProblems) {
            reading = try GatewayConfiguration.load(
                Array(upload.source.utf8), file: upload.name, as: upload.isNew ? .new : .stored)
        } catch {
            return completion(.failure(.invalid(error.problems.map(\.description))))
        }
        let findings = validate(reading.value, upload)
        guard findings.errors.isEmpty else { return completion(.failure(.invalid(findings.errors))) }
        let warnings = reading.warnings.map(\.description) + findings.warnings
        let change = ConfigurationChange(
            source: upload.source, configuration: reading.value, expectedRevision: upload.expectedRevision,
            author: upload.author, message: upload.message, at: .now())
        checkSecrets(of: reading.value, file: upload.name, orFail: completion) {
            propose(
                .applyConfiguration(change), needing: [reading.levelRequirement, change.levelRequirement],
                by: change.author
            ) { result in
                completion(
                    result.flatMap { outcome in
                        switch outcome {
                        case .configured(let revision):
                            .success(AppliedConfiguration(revision: revision, warnings: warnings))
                        case .refused(let refusal): .failure(.refused(refusal))
                        case .applied, .unchanged, .keyChanged:
                            preconditionFailure("unexpected outcome of a configuration change")
                        }
                    })
            }
        }
    }

    /// Validates an uploaded configuration against the running node. Only newly introduced mistakes are errors; those
    /// already in the current configuration are warnings.
    private func validate(_ configuration: GatewayConfiguration, _ upload: ConfigurationUpload) -> ValidationFindings {
        let served = dataPlane.configuration
        let certificates = configuration.certificateDiagnostics(replacing: served)
        let addresses = node.conflicts(
            withVirtual: configuration.virtualAddresses.filter { served?.virtualAddresses.contains($0) != true },
            members: MemberDirectory(of: view.current, node))
        let paths = misreadPaths(of: configuration, upload)
        return ValidationFindings(
            errors: (certificates.problems + addresses + node.withoutQuorumConflicts(with: configuration)).map {
                "\(upload.name): \($0)"
            }
                + paths.new.map(\.description),
            warnings: certificates.warnings + configuration.unreachableRouteWarnings
                + configuration.strippedRateLimitHeaderWarnings
                + paths.known.map(\.description) + node.warnings(about: configuration)
                + node.refusedFileRoots(of: configuration))
    }

    /// Returns the route paths that probably do not mean what the author intended, split into new ones and those
    /// already in the current configuration.
    private func misreadPaths(
        of configuration: GatewayConfiguration, _ upload: ConfigurationUpload
    ) -> (new: [ConfigurationProblem], known: [ConfigurationProblem]) {
        let all = configuration.patternLikePathProblems(in: Array(upload.source.utf8), file: upload.name)
        if all.isEmpty || !upload.isNew { return ([], all) }
        let source = view.current?.state.configuration.map { Array($0.source.utf8) } ?? []
        let known = Set(dataPlane.configuration?.patternLikePathProblems(in: source, file: "").map(\.message) ?? [])
        return (all.filter { !known.contains($0.message) }, all.filter { known.contains($0.message) })
    }
}
