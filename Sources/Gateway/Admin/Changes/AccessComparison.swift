import Model
import Posix

/// Finds out whether new access rules admit a request that the old ones refuse.
final class AccessComparison {
    enum Opening: Equatable {
        case authentication
        /// An auth server may admit a request that names nobody, and one entry of `auth` suffices.
        case authServer(AuthMethod)
        case otherCredentials([AuthMethod])
        case addresses(example: IPAddress)
        /// Only clients gain access that `deny` lists, which keeps no stranger out.
        case ban
        case consumers([String])
        case certificates([SubjectPattern])
    }

    private struct Question: Hashable {
        let lists: [[AccessLists]]
        let isEdit: Bool
    }

    private let providers: Versions<[AuthProvider]>
    /// Many routes may share long lists, so each result is remembered.
    private var addressOpenings: [Question: Opening?] = [:]

    init(_ providers: Versions<[AuthProvider]>) { self.providers = providers }

    /// - Parameter isEdit: Whether the rules are those of one route. A further entry in one of its lists then says whom to
    ///   admit, and opens nothing by accident.
    func opening(_ behavior: Versions<RouteBehavior>, isEdit: Bool) -> Opening? {
        if let opening = opening(behavior.map(\.auth), isEdit: isEdit) { return opening }
        let lists: Versions<[AccessLists]> = behavior.map(\.accessLists)
        if lists.old == lists.new { return nil }
        return Self.liftedList(lists.map { $0.map(\.consumers) }, isEdit: isEdit).map { list in .consumers(list) }
            ?? Self.liftedList(lists.map { $0.map(\.clientSubjects) }, isEdit: isEdit).map { list in .certificates(list)
            }
            ?? opening(lists, isEdit: isEdit)
    }

    /// Returns the methods that only one version has. A provider that is merely renamed is in both.
    func differences(_ auth: Versions<[AuthMethod]>) -> Versions<[AuthMethod]> {
        let kinds: Versions<[AuthProvider.Kind]> = Versions(
            auth.old.compactMap(providers.old.kind), auth.new.compactMap(providers.new.kind))
        return Versions(
            auth.removed.filter { method in providers.old.kind(of: method).map(kinds.new.contains) != true },
            auth.added.filter { method in providers.new.kind(of: method).map(kinds.old.contains) != true })
    }

    private func opening(_ auth: Versions<[AuthMethod]>, isEdit: Bool) -> Opening? {
        if auth.old.isEmpty { return nil }
        if auth.new.isEmpty { return .authentication }
        let methods: Versions<[AuthMethod]> = differences(auth)
        for method in methods.new { if case .forward = providers.new.kind(of: method) { return .authServer(method) } }
        // A method that replaces another is no further entry, and may admit quite different clients.
        return methods.new.isEmpty || isEdit && methods.old.isEmpty ? nil : .otherCredentials(methods.new)
    }

    private func opening(_ lists: Versions<[AccessLists]>, isEdit: Bool) -> Opening? {
        let question: Question = Question(lists: [lists.old, lists.new], isEdit: isEdit)
        if let known = addressOpenings[question] { return known }
        let allow: Versions<[IPNetwork]> = lists.map { $0.flatMap(\.allow) }
        let deny: Versions<[IPNetwork]> = lists.map { $0.flatMap(\.deny) }
        let gained: [IPAddress] = IPAddress.representatives(of: allow.old + allow.new + deny.old + deny.new).filter {
            client in lists.turnsOn { lists in lists.allSatisfy { list in list.admits(client) } }
        }
        let named: NetworkList = NetworkList(((isEdit ? allow.added : []) + deny.removed).filter { !$0.isVast })
        let stranger: IPAddress? = gained.first { client in named.prefixes.longestMatch(client) == nil }
        let opening: Opening? = stranger.map { .addresses(example: $0) } ?? (isEdit || gained.isEmpty ? nil : .ban)
        addressOpenings[question] = opening
        return opening
    }

    /// A client must be in each list that is not empty. Returns an old list that no longer limits the clients.
    private static func liftedList<Entry: Hashable>(_ all: Versions<[[Entry]]>, isEdit: Bool) -> [Entry]? {
        let lists: Versions<[[Entry]]> = all.map { lists in lists.filter { list in !list.isEmpty } }
        if isEdit, Set(lists.new).count >= Set(lists.old).count { return nil }
        return lists.old.first { old in !lists.new.contains { new in Set(new).isSubset(of: old) } }
    }
}

extension AccessComparison.Opening {
    /// Says what an edit of `subject` does.
    func description(for subject: String) -> String {
        switch self {
        case .authentication: "this removes authentication from \(subject): everybody can use it"
        case .authServer(let name):
            "\(subject) will admit what \(name) admits, even without credentials, because one entry of auth suffices"
        case .otherCredentials(let methods):
            "\(subject) will ask for \(listing(methods)) instead of what it needs now, which may admit other clients"
        case .addresses(let example):
            "\(subject) will admit clients that it refuses by their address, such as \(example)"
        case .ban: "\(subject) will admit clients that it bans now"
        case .consumers(let list): "\(subject) will no longer be limited to the consumers \(listing(list))"
        case .certificates(let list): "\(subject) will no longer be limited to the client certificates \(listing(list))"
        }
    }

    /// The key of a route that has the lost rule.
    var key: String {
        switch self {
        case .authentication, .authServer, .otherCredentials: "auth"
        case .addresses: "allow or deny"
        case .ban: "deny"
        case .consumers: "consumers"
        case .certificates: "clientSubjects"
        }
    }
}

extension [AuthProvider] {
    fileprivate func kind(of method: AuthMethod) -> AuthProvider.Kind? {
        first { provider in method == .provider(provider.name) }?.kind
    }
}

extension Route {
    var errorStatus: Int? {
        if case .respond(let response) = action, response.status >= 400 { response.status } else { nil }
    }

    /// Whether the route keeps everybody from its requests.
    var refusesAll: Bool { [401, 403, 404].contains(errorStatus) }

    var hasAccessRules: Bool { !behavior.auth.isEmpty || !behavior.accessLists.allSatisfy(\.isEmpty) }

    /// Whether the route admits only clients that it knows, and does not merely ban some.
    var admitsOnlyKnownClients: Bool {
        !behavior.auth.isEmpty || behavior.accessLists.contains { !$0.allow.isEmpty || !$0.clientSubjects.isEmpty }
    }
}
