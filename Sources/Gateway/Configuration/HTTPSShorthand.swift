import Model
import Posix

/// Expands the top-level keys `acme` and `certificates` into listeners before the schema reads the gateway file.
struct HTTPSShorthand {
    private static let keys: Set<String> = ["acme", "certificates"]
    private static let secureName: String = "https"

    /// Implied values take its source position, so that their problems are reported there.
    private let origin: JSON5Value

    static func resolve(_ file: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard case .object(var members) = file.content else { return file }
        members.removeAll { $0.key == "certificates" && $0.value.elements?.isEmpty == true }
        let tls: [JSON5Member] = members.filter { keys.contains($0.key) }
        guard let first = tls.first else {
            return JSON5Value(content: .object(members), offset: file.offset, end: file.end)
        }
        members.removeAll { keys.contains($0.key) }
        let shorthand = HTTPSShorthand(origin: first.value)
        if let index = members.firstIndex(where: { $0.key == "listeners" }) {
            reader.inside(key: first.key) { reader in
                guard let own = members[index].value.elements else { return }
                if let conflict = conflict(with: own) {
                    return reader.report(at: first.keyOffset, conflict.message, conflict.hint)
                }
                members[index].value.content = .array(shorthand.listeners(extending: own, tls: tls))
            }
        } else {
            members.append(
                shorthand.member("listeners", .array([shorthand.redirectingListener, shorthand.secureListener(tls)])))
        }
        return JSON5Value(content: .object(members), offset: file.offset, end: file.end)
    }

    /// One added listener can stand beside plain HTTP, but cannot guess which of several sites or rules it is for.
    private static func conflict(with own: [JSON5Value]) -> (message: String, hint: String)? {
        let subject: String = "adds the listener https on port 443"
        if own.contains(where: { $0["name"]?.string == secureName || port(of: $0) == 443 }) {
            return ("\(subject), but listeners has that name or port", "move it into that listener's tls")
        }
        if own.contains(where: { $0["forwardTo"] == nil && $0["tls"] != nil }) {
            return ("\(subject), which would lack the settings of your HTTPS listener", "move it into a listener's tls")
        }
        if own.count(where: { port(of: $0) == 80 }) > 1 {
            return ("\(subject), but several listeners have port 80", "add a listener with tls for each of them")
        }
        return nil
    }

    private static func port(of listener: JSON5Value) -> Int? {
        if case .number(let number) = listener["port"]?.content { return number.integer }
        return listener["port"]?.string.flatMap { Int($0) }
    }

    private func listeners(extending own: [JSON5Value], tls: [JSON5Member]) -> [JSON5Value] {
        let plain: JSON5Value? = own.first { Self.port(of: $0) == 80 } ?? own.first { $0["forwardTo"] == nil }
        // HTTPS must not expose the routes to clients that port 80 keeps out.
        let inherited: [JSON5Member] = ["addresses", "ipv6", "proxyProtocolFrom", "clients"].compactMap { key in
            plain?[key].map { JSON5Member(implied: key, $0) }
        }
        return own.map(redirectingCertifiedHosts) + [secureListener(tls.map(includingPrivateHosts), inherited)]
    }

    /// Port 80 already has clients, so only the hosts that work over HTTPS are sent there.
    private func redirectingCertifiedHosts(_ listener: JSON5Value) -> JSON5Value {
        let servesPlainHTTP: Bool = ["tls", "forwardTo", "redirectTo"].allSatisfy { listener[$0] == nil }
        guard Self.port(of: listener) == 80, servesPlainHTTP else { return listener }
        return addingDefault("redirectCertifiedTo", .string(Self.secureName), to: listener)
    }

    /// An ACME server that needs `authority` is a private CA.
    private func includingPrivateHosts(_ setting: JSON5Member) -> JSON5Member {
        let acme: JSON5Value = setting.value
        guard acme["authority"] != nil, acme["directory"] != nil, acme["names"] == nil else { return setting }
        var extended: JSON5Member = setting
        extended.value = addingDefault("privateHosts", .boolean(true), to: acme)
        return extended
    }

    private var redirectingListener: JSON5Value {
        listener("http", port: 80, [member("redirectTo", .string(Self.secureName))])
    }

    private func secureListener(_ tls: [JSON5Member], _ others: [JSON5Member] = []) -> JSON5Value {
        listener(Self.secureName, port: 443, [member("tls", .object(tls))] + others)
    }

    private func listener(_ name: String, port: Int, _ others: [JSON5Member]) -> JSON5Value {
        let number = JSON5Number(literal: "\(port)", value: Double(port), integer: port)
        return value(.object([member("name", .string(name)), member("port", .number(number))] + others))
    }

    private func addingDefault(_ key: String, _ content: JSON5Value.Content, to object: JSON5Value) -> JSON5Value {
        guard case .object(let members) = object.content, object.member(key) == nil else { return object }
        return JSON5Value(content: .object(members + [member(key, content)]), offset: object.offset, end: object.end)
    }

    private func member(_ key: String, _ content: JSON5Value.Content) -> JSON5Member {
        JSON5Member(implied: key, value(content))
    }

    private func value(_ content: JSON5Value.Content) -> JSON5Value {
        JSON5Value(content: content, offset: origin.offset, end: origin.end)
    }
}
