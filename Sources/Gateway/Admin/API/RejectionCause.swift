/// A cause of an error response on which a command acts.
///
/// `ProblemDetails` has only text, which commands and nodes of version 0.4.0 use too, so these texts must stay.
package enum RejectionCause: Equatable, Sendable {
    case noSuchPath
    case removedNode(UInt64)
    /// The validator misses the key `listeners`, as it does in a part that was sent as the main file.
    case missingListeners

    /// The problem's detail or, for the validator's finding, the part of its line between the position and the hint.
    package var text: String {
        switch self {
        case .noSuchPath: "no such path"
        case .removedNode(let id): "this is the certificate of node \(id), which was removed from the cluster"
        case .missingListeners: ": listeners: missing"
        }
    }

    package init?(detail: String, problems: [String]) {
        let node: UInt64 = UInt64(detail.filter(\.isNumber)) ?? 0
        if let cause = [Self.noSuchPath, .removedNode(node)].first(where: { $0.text == detail }) {
            self = cause
        } else if problems.contains(where: { $0.contains(Self.missingListeners.text) }) {
            self = .missingListeners
        } else {
            return nil
        }
    }
}
