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
        case consumers([String])
        case certificates([SubjectPattern])
    }

    private struct Question: Hashable {
        let lists: [[AccessLists]]
        let isEdit: Bool
    }

    private let providers: Versions<[AuthProvider]>
    /// Many routes may share long lists, so each result is remembered.
    private var gainedAddresses: [Question: IPAddress?] = [:]

    init(_ providers: Versions<[AuthProvider]>) { self.providers = providers }

    /// - Parameter isEdit: Whether the rules are those of one route. A further entry in one of its lists then says whom to
    ///   admit, and opens nothing by accident.
    func opening(_ behavior: Versions<RouteBehavior>, isEdit: Bool) -> Opening? {
        if let opening = opening(behavior.map(\.auth), isEdit: isEdit) { return opening }
        let lists: Versions<[AccessLists]> = behavior.map(\.accessLists)
        if lists.old == lists.new { return nil }
        return gainedAddress(lists, isEdit: isEdit).map { address in .addresses(example: address) }
            ?? Self.liftedList(lists.map { $0.map(\.consumers) }, isEdit: isEdit).map { list in .consumers(list) }
            ?? Self.liftedList(lists.map { $0.map(\.clientSubjects) }, isEdit: isEdit).map { list in .certificates(list)
            }
    }

    private func opening(_ auth: Versions<[AuthMethod]>, isEdit: Bool) -> Opening? {
        if auth.old.isEmpty { return nil }
        if auth.new.isEmpty { return .authentication }
        let formerKinds: [AuthProvider.Kind] = auth.old.compactMap { method in providers.old.kind(of: method) }
        // A provider may only have been renamed.
        let added: [AuthMethod] = auth.added.filter { providers.new.kind(of: $0).map(formerKinds.contains) != true }
        for method in added { if case .forward = providers.new.kind(of: method) { return .authServer(method) } }
        return isEdit || added.isEmpty ? nil : .otherCredentials(added)
    }

    private func gainedAddress(_ lists: Versions<[AccessLists]>, isEdit: Bool) -> IPAddress? {
        let question: Question = Question(lists: [lists.old, lists.new], isEdit: isEdit)
        if let known = gainedAddresses[question] { return known }
        let (allow, deny): (Versions<[IPNetwork]>, Versions<[IPNetwork]>) = (
            lists.map { $0.flatMap(\.allow) }, lists.map { $0.flatMap(\.deny) }
        )
        let intended: NetworkList = NetworkList(isEdit ? (allow.added + deny.removed).filter { !$0.isVast } : [])
        let clients: [IPAddress] = IPAddress.representatives(of: allow.old + allow.new + deny.old + deny.new)
        let gained: IPAddress? = clients.first { client in
            lists.turnsOn { lists in lists.allSatisfy { list in list.admits(client) } }
                && intended.prefixes.longestMatch(client) == nil
        }
        gainedAddresses[question] = gained
        return gained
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
        case .otherCredentials(let methods): "\(subject) will admit clients that authenticate with \(listing(methods))"
        case .addresses(let example):
            "\(subject) will admit clients that it refuses by their address, such as \(example)"
        case .consumers(let list): "\(subject) will no longer be limited to the consumers \(listing(list))"
        case .certificates(let list): "\(subject) will no longer be limited to the client certificates \(listing(list))"
        }
    }

    /// The key of a route that has the lost rule.
    var key: String {
        switch self {
        case .authentication, .authServer, .otherCredentials: "auth"
        case .addresses: "allow or deny"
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
