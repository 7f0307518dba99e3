import HTTP
import Model
import Posix

/// A route's allow and deny lists of client networks. The longest matching prefix decides, regardless of order; if a
/// network is in both lists, deny wins.
struct ClientIPAccessList {
    private let allow: NetworkIndex
    private let deny: NetworkIndex
    /// Whether a client that is in neither list is allowed.
    private let allowsByDefault: Bool

    init(allow: NetworkList, deny: NetworkList, in arena: MemoryArena) {
        self.allow = arena.keep(allow).takeUnretainedValue().prefixes
        self.deny = arena.keep(deny).takeUnretainedValue().prefixes
        allowsByDefault = allow.isEmpty
    }

    func allows(_ client: IPAddress) -> Bool {
        AccessLists.admits(allowedBy: allow.longestMatch(client), deniedBy: deny.longestMatch(client), allowsByDefault)
    }
}

/// The lists of client networks that apply to a route, each of which must allow a client.
struct RouteAddressRules {
    private let lists: UnsafeBufferPointer<ClientIPAccessList>

    init(_ lists: [AccessLists], in arena: MemoryArena) {
        self.lists = arena.copy(lists.map { ClientIPAccessList(allow: $0.allow, deny: $0.deny, in: arena) })
    }

    @inline(never)
    func check(_ client: IPAddress) -> StepResult {
        lists.allSatisfy { $0.allows(client) } ? .next : .respond(with: .addressRefused)
    }
}
