/// The cluster name and incarnation (an ID that changes when the cluster is restored) that a node sends in the
/// handshake. The form is `web` for the original cluster, `web@5f3a` for a later incarnation, and `web@?` for a node
/// without data, which adopts the incarnation of the first peer that connects to it. Cluster names never contain `@`.
package struct ClusterNameAndIncarnation: Sendable, CustomStringConvertible {
    package enum IncarnationState: Equatable, Sendable {
        case original
        case later(ClusterIncarnation)
        /// The node is joining and has not voted or stored anything, so it does not know yet which incarnation
        /// (lifetime) of the cluster it belongs to.
        case unknown
    }

    package var name: String
    package var incarnationState: IncarnationState

    package init(name: String, incarnationState: IncarnationState) {
        self.name = name
        self.incarnationState = incarnationState
    }

    /// Parses a cluster name of the form `name` or `name@incarnation`. If the part after `@` is not a valid
    /// incarnation, the whole text is treated as the name.
    package init(_ text: String) {
        let parts = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        self.init(name: String(parts[0]), incarnationState: .original)
        guard parts.count == 2 else { return }
        if parts[1] == "?" {
            incarnationState = .unknown
        } else if let incarnation = ClusterIncarnation(parts[1]) {
            incarnationState = .later(incarnation)
        } else {
            name = text
        }
    }

    package var description: String {
        switch incarnationState {
        case .original: name
        case .later(let incarnation): "\(name)@\(incarnation)"
        case .unknown: "\(name)@?"
        }
    }

    /// Returns whether a node of this cluster and incarnation may communicate with a node of `other`.
    package func isCompatible(with other: ClusterNameAndIncarnation) -> Bool {
        name == other.name
            && (incarnationState == other.incarnationState || incarnationState == .unknown
                || other.incarnationState == .unknown)
    }
}
