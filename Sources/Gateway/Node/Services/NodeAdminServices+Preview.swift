import Admin
import Configuration
import Model
import Posix
import State

/// Reviews files for the role `preview`. Anybody who can open a pull request may have written them, so nothing in them
/// makes a node connect, resolve a name, run a program, open a file or decrypt a secret.
extension NodeAdminServices {
    func queuePreview(_ work: @escaping @Sendable () -> Void) -> Bool {
        context.previews.submit { FileDeadline.enforce(work) }
    }

    func preview(
        _ proposal: ConfigurationProposal, _ files: [(name: String, configuration: GatewayConfiguration)],
        warnings: [String]
    ) -> Result<AppliedConfiguration, AdminError> {
        // Without keys, only missing secrets are found. A complaint about a value would give away its length.
        let problems: [String] = secretProblems(of: files, in: view.current?.state, EncryptionKeyring())
        guard problems.isEmpty else { return .failure(.invalid(problems)) }
        let difference: ConfigurationDifference = difference(of: proposal)
        var review: ChangeReview = ChangeReview(of: .configuration(difference, ProbeReport()), at: .now())
        let usesSecrets: Bool = files.contains { file in !file.configuration.secretNames.isEmpty }
        review.warnOfUntriedChecks(in: difference, usesSecrets: usesSecrets)
        if proposal.upload.options.refuses(review) { return .failure(.harmful(review)) }
        return .success(AppliedConfiguration(revision: nil, review: review, warnings: warnings))
    }

    /// An untrusted client must not choose the paths, because the errors tell which files exist and what is in them.
    func mayOpenFiles(of proposal: ConfigurationProposal) -> Bool {
        guard proposal.upload.isUntrusted else { return true }
        let configurations: Versions<GatewayConfiguration> = Versions(
            dataPlane.files?.merged ?? .empty, proposal.assembled.merged)
        let addedBackends: [BackendAddress] = configurations.map { $0.backendKeys.map(\.address) }.added
        return configurations.new.hasOnlyTLSSettings(of: configurations.old)
            && !addedBackends.contains { address in if case .unix = address { true } else { false } }
    }
}
