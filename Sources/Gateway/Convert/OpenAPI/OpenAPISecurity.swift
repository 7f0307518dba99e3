import HTTP
import Model
import Posix

/// Translates lists of Security Requirement Objects, and collects what the main file needs for them.
final class OpenAPISecurity {
    struct Translation {
        let access: OpenAPIAccess
        /// The ways in which the access differs from the document's.
        var notes: [String] = []
    }

    /// An auth provider that the routes refer to.
    struct Provider {
        let name: String
        /// Nil for a provider that the user has named, and which therefore exists.
        let scheme: OpenAPIScheme?
        var hasScopes: Bool = false
    }

    /// The way in which the gateway checks one requirement.
    private struct Check: Hashable {
        let scheme: String
        let method: String
        let usesStoredConsumers: Bool
        let scope: String?

        var admitsAnyToken: Bool { !usesStoredConsumers && scope == nil }
    }

    private typealias Requirement = [(scheme: String, scopes: [String])]

    private static let maxRequirements: Int = 100

    private(set) var providers: [Provider] = []
    /// The schemes that stored consumers pass with their keys or passwords.
    private(set) var consumerSchemes: [String] = []
    private let name: String
    private let definitions: OpenAPIObject
    private let options: OpenAPIOptions
    private let reader: OpenAPIReader
    /// The schemes that requirements have named so far.
    private var schemes: [String: OpenAPIScheme] = [:]
    private var providerNames: [String: String] = [:]
    private var names: Names = Names()

    /// - Parameter name: The name of the part, and of the group of stored consumers that may use it.
    init(_ definitions: OpenAPIObject, name: String, _ options: OpenAPIOptions, _ reader: OpenAPIReader) {
        self.name = name
        self.definitions = definitions
        self.options = options
        self.reader = reader
    }

    func translate(_ security: JSON5Value) throws(SourceError) -> Translation {
        let requirements: [Requirement] = try requirements(in: security)
        if requirements.isEmpty { return Translation(access: .open) }
        if requirements.contains(where: \.isEmpty) {
            let note: String = "credentials are optional, so the gateway passes them on unchecked"
            return Translation(access: .open, notes: requirements.allSatisfy(\.isEmpty) ? [] : [note])
        }
        var checks: [Check] = []
        var obstacles: [String] = []
        for requirement in requirements {
            let own: Requirement = requirement.filter { entry in !options.backendSchemes.contains(entry.scheme) }
            if own.isEmpty {
                return Translation(access: .open, notes: ["the route is open, and the backend checks the credentials"])
            }
            do throws(Unsupported) { checks.append(try check(for: own)) } catch { obstacles.append("\(error)") }
        }
        if checks.isEmpty { return Translation(access: .refused(advice: obstacles[0])) }
        var translation: Translation = combine(checks.distinct)
        guard providers.count <= GatewayConfiguration.Limit.authProviders else {
            throw reader.error(
                at: security.offset,
                "the schemes need more than \(GatewayConfiguration.Limit.authProviders) auth providers; "
                    + "let some share one with --auth")
        }
        translation.notes += obstacles.map { obstacle in "an alternative is not accepted: \(obstacle)" }
        return translation
    }

    /// Whether the document defines or requires this scheme, so that an option may name it.
    func knows(_ scheme: String) -> Bool { definitions[scheme] != nil || schemes[scheme] != nil }

    private func requirements(in security: JSON5Value) throws(SourceError) -> [Requirement] {
        let list: [JSON5Value] = try reader.list(security, "security")
        guard list.count <= Self.maxRequirements else {
            throw reader.error(at: security.offset, "security can have at most \(Self.maxRequirements) alternatives")
        }
        var requirements: [Requirement] = []
        for element in list {
            var requirement: Requirement = []
            for field in try reader.object(element, "a security requirement").fields {
                var scopes: [String] = []
                for scope in try reader.list(field.value, "the scopes of \(quoted(field.name))") {
                    scopes.append(try reader.text(scope, "a scope"))
                }
                if schemes[field.name] == nil { schemes[field.name] = try scheme(named: field.name) }
                requirement.append((field.name, scopes.distinct))
            }
            requirements.append(requirement)
        }
        return requirements
    }

    private func scheme(named name: String) throws(SourceError) -> OpenAPIScheme {
        guard let definition = definitions[name] else { return .undefined }
        return try OpenAPIScheme(definition, reader)
    }

    private func check(for requirement: Requirement) throws(Unsupported) -> Check {
        guard requirement.count == 1 else {
            let listed: String = requirement.prefix(4).map { entry in quoted(entry.scheme) }.joined(separator: " and ")
            throw Unsupported(
                "\(listed) are needed together, but a route checks one credential; "
                    + "if the backend checks the others, give --backend-checks for each")
        }
        let scheme: String = requirement[0].scheme
        let scopes: [String] = options.backendChecksScopes ? [] : requirement[0].scopes
        let (method, usesStoredConsumers): (String, Bool) = try method(for: scheme)
        guard scopes.count <= (usesStoredConsumers ? 0 : 1) else {
            throw Unsupported(
                "\(quoted(scheme)) needs \(usesStoredConsumers ? "roles" : "several scopes"), but a route checks "
                    + "one scope of a token; if the backend checks them, give --backend-checks-scopes")
        }
        return Check(scheme: scheme, method: method, usesStoredConsumers: usesStoredConsumers, scope: scopes.first)
    }

    private func method(for scheme: String) throws(Unsupported) -> (name: String, usesStoredConsumers: Bool) {
        if let chosen = options.authMethods[scheme] { return (chosen, AuthMethod(chosen) != .provider(chosen)) }
        switch schemes[scheme] ?? .undefined {
        case .password: return ("basic", true)
        case .bearerKey: return ("key", true)
        case .headerKey: return (providerName(for: scheme), true)
        case .token: return (providerName(for: scheme), false)
        case .unsupported(let reason):
            throw Unsupported(
                "\(quoted(scheme)) \(reason); name a provider for it with --auth, "
                    + "or give --backend-checks if the backend checks it")
        }
    }

    /// Many documents call their scheme `bearerAuth`, and one API must not admit the tokens of another.
    private func providerName(for scheme: String) -> String {
        let providerName: String = providerNames[scheme] ?? names.unique("\(name)-\(scheme)")
        providerNames[scheme] = providerName
        return providerName
    }

    /// No entry of `consumers` stands for every token of a provider, so such an alternative rules out the whole list.
    private func combine(_ checks: [Check]) -> Translation {
        guard checks.contains(where: \.admitsAnyToken) else {
            for check in checks { record(check) }
            return Translation(access: .anyOf(checks.map(credential).distinct))
        }
        let accepted: [Check] = checks.filter { check in check.scope == nil }
        let methods: [String] = accepted.map(\.method).distinct
        for check in accepted { record(check) }
        var notes: [String] = checks.filter { check in !methods.contains(check.method) }.map { check in
            "an alternative is not accepted: \(quoted(check.scheme)) needs a scope, which a route cannot check beside "
                + "a token that needs none; if the backend checks scopes, give --backend-checks-scopes"
        }
        if accepted.contains(where: \.usesStoredConsumers) {
            notes.append("it also takes tokens without a scope, so consumers outside the group \(name) pass too")
        }
        return Translation(
            access: .anyOf(methods.map { method in OpenAPIAccess.Credential(method: method, consumer: nil) }),
            notes: notes)
    }

    /// The cluster's consumers are shared by all its sites, so only those of the API's own group may pass.
    private func credential(for check: Check) -> OpenAPIAccess.Credential {
        let consumer: String = check.scope.map { scope in "\(check.method)/group:\(scope)" } ?? "local-group:\(name)"
        return OpenAPIAccess.Credential(method: check.method, consumer: consumer)
    }

    private func record(_ check: Check) {
        if check.usesStoredConsumers, !consumerSchemes.contains(check.scheme) { consumerSchemes.append(check.scheme) }
        guard case .provider = AuthMethod(check.method) else { return }
        let index: Int = providers.firstIndex { provider in provider.name == check.method } ?? providers.count
        if index == providers.count {
            let isChosen: Bool = options.authMethods[check.scheme] != nil
            providers.append(Provider(name: check.method, scheme: isChosen ? nil : schemes[check.scheme]))
        }
        if check.scope != nil { providers[index].hasScopes = true }
    }
}
