import HTTP
import Model
import Posix

extension Schema where Value == ACMESettings {
    static let acmeSettings = object(
        .optional(
            "email", .emailAddress, parts: .refused,
            "Contact address, which some CAs require. Let's Encrypt sends no mail. Default: none."),
        .optional(
            "directory", .directoryURL, parts: .refused,
            "Directory URL of the ACME server. Default: Let's Encrypt. For tests, use its staging directory, "
                + "which has higher rate limits."
        ).example("\"https://acme-staging-v02.api.letsencrypt.org/directory\""),
        .acmeNames,
        .optional(
            "authority", .absolutePath, parts: .refused,
            "PEM file with the CA certificates that verify the ACME server. Must exist on every node. "
                + "Default: the system's CA certificates."),
        .optional(
            "externalAccount", .externalAccount, parts: .refused,
            "External account binding (EAB), for CAs that require it."),
        .optional(
            "dns", Schema<DNSChallengeSettings>.dnsChallenge, parts: .refused,
            "Prove control of the names with DNS records (dns-01), as wildcards require: by dynamic updates, or "
                + "\"hook\" to run the node file's dnsHook. Default: the listeners answer the challenges."
        ).example("{ server: \"192.0.2.53\", keyName: \"acme\", key: \"${secret:tsig}\" }"),
        .acmeProfile, .ordersPerHour, .privateHosts,
        make: Value.init
    ).rule(
        at: "privateHosts", { !$0.includesPrivateHosts || $0.directory != nil && $0.names.isEmpty },
        message: "needs the directory of a private CA, and has no effect with names",
        hint: "set directory and remove names, or remove it"
    ).rule(
        at: "names", { $0.dns != nil || !$0.names.contains { $0.hasPrefix("*.") } },
        message: "a wildcard needs the dns-01 challenge",
        hint: "set dns, or list wildcard certificate files in certificates")
}

extension SchemaField where Value == [String] {
    fileprivate static var acmeNames: SchemaField {
        let names = Schema<[String]>.array(
            of: Schema<String>.certificateName.distinct(), count: 1...GatewayLimits.managedNames)
        return .optional(
            "names", names, default: [],
            parts: .refused,
            "Host names to get certificates for, one certificate each. A wildcard needs dns, and shares its certificate "
                + "with its apex if both are listed. Default: the public hosts of the listener's routes, including "
                + "wildcards if dns is set."
        ).example("[\"shop.example.org\"]")
    }
}

extension SchemaField where Value == String? {
    fileprivate static var acmeProfile: SchemaField {
        .optional(
            "profile", Schema<String>.token("a profile name"), parts: .refused,
            "Certificate profile to ask for, among those that the ACME server lists. Default: the server's choice."
        ).example("\"shortlived\"")
    }
}

extension SchemaField where Value == Bool {
    fileprivate static var privateHosts: SchemaField {
        .optional(
            "privateHosts", .boolean, default: false, parts: .refused,
            "Also get certificates for the routes' private hosts, such as app.internal. A top-level acme beside "
                + "listeners turns this on if it has directory and authority."
        )
    }
}

extension SchemaField where Value == Int? {
    fileprivate static var ordersPerHour: SchemaField {
        .optional(
            "ordersPerHour", Schema<Int>.integer(1...100_000), parts: .refused,
            "No new order is placed while the cluster has placed this many within the last hour. "
                + "Default: \(ACMESettings.defaultOrdersPerHour)."
        ).example("100")
    }
}

extension Schema where Value == ACMESettings.ExternalAccount {
    fileprivate static let externalAccount = object(
        .required("id", .token("a key identifier"), parts: .refused, "Key identifier issued by the CA."),
        .required(
            "key", .absolutePath, parts: .refused,
            "File with the Base64url-encoded HMAC key issued by the CA. Must exist on every node."
        ),
        make: Value.init)
}

extension Schema where Value == String {
    fileprivate static func token(_ kind: String) -> Schema {
        let expected = "\(kind) of 1 to 256 visible characters"
        return text(expected) { text throws(SchemaValueError) in
            guard 1...256 ~= text.utf8.count, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else {
                throw SchemaValueError(message: "\(quoted(text)) is not \(kind)", hint: "use \(expected)")
            }
            return text
        }
    }

    fileprivate static var emailAddress: Schema {
        let expected = "an email address such as \"ops@example.org\""
        return text(expected) { text throws(SchemaValueError) in
            let parts = text.split(separator: "@", omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[0].isEmpty, isHostName(parts[1]), text.utf8.count <= 254,
                text.utf8.allSatisfy({ 0x21...0x7e ~= $0 && !"?,<>\"".utf8.contains($0) })
            else { throw SchemaValueError(message: "\(quoted(text)) is not an email address", hint: "use \(expected)") }
            return text
        }
    }

    fileprivate static var directoryURL: Schema {
        let expected = "a URL such as \"https://acme.example.org/directory\""
        return text(expected) { text throws(SchemaValueError) in
            guard text.utf8.count <= 1024, let address = HTTPURL(text), address.isHTTPS else {
                throw SchemaValueError(message: "\(quoted(text)) is not an https URL", hint: "use \(expected)")
            }
            return "\(address)"
        }
    }

    fileprivate static var certificateName: Schema {
        let expected = "a host name such as \"shop.example.org\""
        return text(expected) { text throws(SchemaValueError) in
            let name = text.lowercased()
            let host = name.dropFirst(name.hasPrefix("*.") ? 2 : 0)
            guard isHostName(host), host.contains("."), !host.contains("_"), name.utf8.count <= 253 else {
                throw SchemaValueError(message: "\(quoted(text)) is not a host name", hint: "use \(expected)")
            }
            return name
        }
    }
}
