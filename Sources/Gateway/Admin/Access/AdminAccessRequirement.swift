import Model

/// The rights that an admin API operation needs.
package enum AdminAccessRequirement: Equatable, Sendable, CustomStringConvertible {
    /// The operation reveals nothing about the cluster, and needs no credential.
    case none
    /// Every valid credential suffices.
    case anyRole
    /// The client needs the role, without a limit to parts or upstreams.
    case role(AdminRole)
    /// Like `role`, but the role `register` for the upstream in the path suffices too.
    case roleOrUpstream(AdminRole)
    /// Like `role`, but a token that is limited to parts suffices too, unless the request names another part. The
    /// operation must then read and change nothing outside the token's parts.
    case roleOrPart(AdminRole)
    /// Like the given requirement, but the role `preview` counts as `configure`. No other requirement names that role,
    /// so a new operation is closed to it.
    indirect case orPreview(AdminAccessRequirement)
    /// Like `orPreview` for a dry run, and like the given requirement otherwise.
    indirect case orPreviewIfDryRun(AdminAccessRequirement)

    /// - Parameters:
    ///   - upstream: The upstream that the request names, if any.
    ///   - part: The part that the request names, if any.
    func isMet(by grant: AdminGrant, upstream: String?, part: String?, isDryRun: Bool) -> Bool {
        switch (self, grant) {
        case (.none, _), (.anyRole, _): true
        case (.orPreview(let base), _):
            base.isMet(by: grant.previewingAsConfiguring, upstream: upstream, part: part, isDryRun: isDryRun)
        case (.orPreviewIfDryRun(let base), _):
            (isDryRun ? .orPreview(base) : base).isMet(by: grant, upstream: upstream, part: part, isDryRun: isDryRun)
        case (_, .previewedParts): false
        case (.role(let needed), .role(let role)), (.roleOrPart(let needed), .role(let role)): role.includes(needed)
        case (.roleOrUpstream(let needed), .role(let role)): role.includes(needed) || role == .register
        case (.roleOrUpstream, .upstreams(let names)): upstream.map(names.contains) ?? false
        case (.roleOrPart, .parts(let names)): part.map(names.contains) ?? true
        case (.role, .upstreams), (.role, .parts), (.roleOrUpstream, .parts), (.roleOrPart, .upstreams): false
        }
    }

    package var description: String {
        switch self {
        case .none: "no token"
        case .anyRole: "any role"
        case .role(let role): "the role \(role) for the whole cluster"
        case .roleOrUpstream(.register): "the role register for this upstream"
        case .roleOrUpstream(let role): "the role \(role), or register for this upstream"
        case .roleOrPart(let role): "the role \(role), or a token for this part"
        case .orPreview(let base): "\(base); preview suffices too"
        case .orPreviewIfDryRun(let base): "\(base); preview suffices for a dry run"
        }
    }
}

extension AdminGrant {
    /// This grant, with the role `configure` in place of `preview`.
    fileprivate var previewingAsConfiguring: AdminGrant {
        switch self {
        case .role(.preview): .role(.configure)
        case .previewedParts(let names): .parts(names)
        case .role, .upstreams, .parts: self
        }
    }
}
