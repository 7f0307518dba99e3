import Posix

/// The lists of one route or policy that say who is admitted. An empty list restricts nobody.
package struct AccessLists: Hashable, Sendable {
    package let allow: NetworkList
    package let deny: NetworkList
    package let consumers: [String]
    package let clientSubjects: [SubjectPattern]

    package init(of behavior: RouteBehavior) {
        (allow, deny) = (behavior.allow, behavior.deny)
        (consumers, clientSubjects) = (behavior.consumers, behavior.clientSubjects)
    }

    package var restrictsAddresses: Bool { !allow.isEmpty || !deny.isEmpty }
    package var isEmpty: Bool { !restrictsAddresses && consumers.isEmpty && clientSubjects.isEmpty }

    package func admits(_ client: IPAddress) -> Bool {
        Self.admits(
            allowedBy: allow.prefixes.longestMatch(client), deniedBy: deny.prefixes.longestMatch(client), allow.isEmpty)
    }

    /// Decides by the lengths of the longest prefixes in `allow` and `deny` that contain a client.
    @inline(__always)
    package static func admits(allowedBy allowed: Int?, deniedBy denied: Int?, _ admitsUnlisted: Bool) -> Bool {
        switch (allowed, denied) {
        case (let allowed?, let denied?): allowed > denied
        case (.some, nil): true
        case (nil, .some): false
        case (nil, nil): admitsUnlisted
        }
    }

    /// Returns whether `other` certainly refuses every client that these lists admit.
    package func isShutOut(by other: AccessLists) -> Bool {
        let namesGroups: Bool = (consumers + other.consumers).contains { name in name.contains(where: ":/*".contains) }
        if !consumers.isEmpty, !other.consumers.isEmpty, !namesGroups, Set(consumers).isDisjoint(with: other.consumers)
        {
            return true
        }
        if allow.isEmpty { return false }
        if other.allow.isEmpty { return allow.allSatisfy(other.deny.encloses) }
        return !allow.containsStart(ofAnyIn: other.allow) && !other.allow.containsStart(ofAnyIn: allow)
    }
}

extension NetworkList {
    fileprivate func encloses(_ network: IPNetwork) -> Bool {
        prefixes.longestMatch(network.address).map { length in length <= network.prefixLength } ?? false
    }

    fileprivate func containsStart(ofAnyIn other: NetworkList) -> Bool {
        other.contains { network in prefixes.longestMatch(network.address) != nil }
    }
}

extension RouteBehavior {
    /// The route's own lists and those of its required policies. A client has to pass each of them.
    package var accessLists: [AccessLists] { [AccessLists(of: self)] + requiredLists }
}
