import Model

extension ChangeReview {
    /// Says what the nodes would have tried for a token with more rights than `preview`, so that nobody takes the
    /// absence of failures for success.
    package mutating func warnOfUntriedChecks(in difference: ConfigurationDifference, usesSecrets: Bool) {
        let plan: ProbePlan = ProbePlan(difference)
        let checks: KeyValuePairs<String, Bool> = [
            "the backends of \(listing(plan.backends.map(\.upstream.name)))": !plan.backends.isEmpty,
            "new addresses": !plan.addresses.isEmpty, "new ports": plan.hasNewEndpoints,
            "TLS files and Unix sockets": difference.hasUnopenedFiles, "new directories": !plan.fileRoots.isEmpty,
            "the values of secrets": usesSecrets,
        ]
        let untried: [String] = checks.filter(\.value).map(\.key)
        if untried.isEmpty { return }
        warnings.append(
            "the real change may still be refused, because a preview token does not try "
                + untried.joined(separator: "; "))
    }
}
