import Posix

/// The access restrictions of a route, compiled so that two routes can be compared for strictness.
///
/// Client certificates are not included: listeners require them, and no path interpretation changes the listener.
struct AccessRequirements {
    /// A sorted set of interned IDs, each of which stands for a name or a network.
    private typealias IDSet = UnsafeBufferPointer<Int32>

    /// Whether the route responds to every request with a fixed error status.
    private let isClosed: Bool
    private let methods: IDSet
    private let consumers: IDSet
    private let allow: IDSet
    private let deny: IDSet
    private let rateLimits: IDSet

    /// Whether every request that meets these requirements also meets `other`. Returns false when in doubt.
    func imply(_ other: AccessRequirements) -> Bool {
        // An allowed network can be an exception to a denied one, so an allow list does not imply a plain `deny`.
        let impliesAddresses =
            other.allow.isEmpty && other.deny.isEmpty
            || allow.isEmpty == other.allow.isEmpty && Self.isSubset(allow, of: other.allow)
                && Self.isSubset(other.deny, of: deny)
        return !other.isClosed && impliesAddresses && Self.narrows(methods, other.methods)
            && Self.narrows(consumers, other.consumers) && Self.isSubset(other.rateLimits, of: rateLimits)
    }

    /// Whether `alternatives` admits no more than `other` does, where an empty list admits everyone.
    private static func narrows(_ own: IDSet, _ other: IDSet) -> Bool {
        other.isEmpty || !own.isEmpty && isSubset(own, of: other)
    }

    private static func isSubset(_ part: IDSet, of whole: IDSet) -> Bool {
        var found = 0
        for member in whole where found < part.count && part[found] == member { found += 1 }
        return found == part.count
    }
}

extension AccessRequirements {
    /// The settings of a route that restrict access. Many routes have equal settings and share one compiled copy.
    struct Settings: Hashable {
        fileprivate let isClosed: Bool
        fileprivate let auth: [AuthMethod]
        fileprivate let consumers: [String]
        fileprivate let allow: [IPNetwork]
        fileprivate let deny: [IPNetwork]
        fileprivate let rateLimits: [String]

        /// - Parameter dryRuns: The names of the rate limits in dry-run mode, which restrict nothing.
        init(_ route: Route, dryRuns: Set<String>) {
            switch route.action {
            case .respond(let response): isClosed = response.status >= 400
            case .upstream, .split, .redirect: isClosed = false
            }
            let behavior = route.behavior
            (auth, consumers, allow, deny) = (behavior.auth, behavior.consumers, behavior.allow, behavior.deny)
            rateLimits = behavior.rateLimits.filter { !dryRuns.contains($0) }
        }

        var isOpen: Bool { !isClosed && auth.isEmpty && allow.isEmpty && deny.isEmpty && rateLimits.isEmpty }
    }

    /// Compiles and deduplicates access requirements. Only results of the same compiler are comparable, because each
    /// compiler assigns its own IDs.
    struct Compiler {
        private let memory: MemoryArena
        private var numbers: [AnyHashable: Int32] = [:]
        private var known: [Settings: UnsafePointer<AccessRequirements>] = [:]

        init(in memory: MemoryArena) { self.memory = memory }

        mutating func compile(_ source: Settings) -> UnsafePointer<AccessRequirements> {
            if let requirements = known[source] { return requirements }
            let requirements = AccessRequirements(
                isClosed: source.isClosed, methods: members(source.auth), consumers: members(source.consumers),
                allow: members(source.allow), deny: members(source.deny), rateLimits: members(source.rateLimits))
            let copy = memory.copy(requirements)
            known[source] = copy
            return copy
        }

        private mutating func members(_ values: [some Hashable]) -> UnsafeBufferPointer<Int32> {
            var members: Set<Int32> = []
            for value in values {
                let number = numbers[AnyHashable(value)] ?? Int32(numbers.count)
                numbers[AnyHashable(value)] = number
                members.insert(number)
            }
            return memory.copy(members.sorted())
        }
    }
}
