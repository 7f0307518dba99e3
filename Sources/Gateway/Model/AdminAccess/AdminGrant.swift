import Posix

/// The role of a client of the admin API. The raw value is the keyword of `gwnode tokens create --role`.
package enum AdminRole: String, CaseIterable, Codable, Sendable {
    case read, register, operate, preview, configure, admin

    /// Returns whether this role may do everything that `other` may. A registration sends traffic to a new address, so
    /// `operate` does not include `register`.
    package func includes(_ other: AdminRole) -> Bool {
        switch self {
        case .read, .register, .preview: other == self
        case .operate: other == .operate || other == .read
        case .configure: other != .admin
        case .admin: true
        }
    }
}

/// The rights of a client of the admin API.
package enum AdminGrant: Equatable, Sendable {
    case role(AdminRole)
    /// The role `register`, for these upstreams only.
    case upstreams([String])
    /// The role `configure`, for these parts of the configuration only.
    case parts([String])
    /// The role `preview`, for these parts of the configuration only.
    case previewedParts([String])

    package var role: AdminRole {
        switch self {
        case .role(let role): role
        case .upstreams: .register
        case .parts: .configure
        case .previewedParts: .preview
        }
    }

    /// The parts to which the grant is limited, or nil if it is not limited to parts.
    package var parts: [String]? {
        switch self {
        case .parts(let names), .previewedParts(let names): names
        case .role, .upstreams: nil
        }
    }

    /// The upstreams to which the grant is limited, or nil if it is not limited to upstreams.
    package var upstreams: [String]? {
        if case .upstreams(let names) = self { names } else { nil }
    }

    /// What the cluster needs to store this grant, if the previous release cannot read it.
    package var levelRequirement: FeatureLevelRequirement? {
        role == .preview ? FeatureLevelRequirement(level: .sixth, feature: "the role preview") : nil
    }
}

extension AdminGrant: CustomStringConvertible {
    package var description: String {
        switch self {
        case .role(let role): "role \(role)"
        case .upstreams(let names): "role \(role) for upstream \(names.joined(separator: ", "))"
        case .parts(let names), .previewedParts(let names): "role \(role) for part \(names.joined(separator: ", "))"
        }
    }
}
