import HTTP
import Model
import Posix

extension Schema where Value == ACMESettings {
    static let acmeSettings = object(
        .optional("email", .emailAddress, "Contact address for notices from the CA. Default: none."),
        .optional(
            "directory", .directoryURL,
            "Directory URL of the ACME server. Default: Let's Encrypt. For tests, use its staging directory, "
                + "which has higher rate limits."
        ).example("\"https://acme-staging-v02.api.letsencrypt.org/directory\""),
        .optional(
            "names", .array(of: .certificateName.distinct(), count: 1...GatewayLimits.managedNames), default: [],
            "Host names to get certificates for, one certificate each. Default: the hosts of the listener's routes, "
                + "except wildcards and names that are not public."
        ).example("[\"shop.example.org\"]"),
        .optional(
            "authority", .absolutePath,
            "PEM file with the CA certificates that verify the ACME server. Must exist on every node. "
                + "Default: the system's CA certificates."),
        .optional(
            "externalAccount", .externalAccount, "External account binding (EAB), for CAs that require it."),
        .optional(
            "dns", Schema<DNSChallengeSettings>.dnsChallenge,
            "Prove control of the names with DNS records (dns-01), as wildcards require: by dynamic updates, or "
                + "\"hook\" to run the node file's dnsHook. Default: the listeners answer the challenges."
        ).since(.third).example("{ server: \"192.0.2.53\", keyName: \"acme\", key: \"${secret:tsig}\" }"),
        make: Value.init)
}

extension Schema where Value == ACMESettings.ExternalAccount {
    fileprivate static let externalAccount = object(
        .required("id", .accountID, "Key identifier issued by the CA."),
        .required(
            "key", .absolutePath, "File with the Base64url-encoded HMAC key issued by the CA. Must exist on every node."
        ),
        make: Value.init)
}

extension Schema where Value == String {
    fileprivate static var accountID: Schema {
        let expected = "a key identifier of 1 to 256 visible characters"
        return text(expected) { text throws(SchemaValueError) in
            guard 1...256 ~= text.utf8.count, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a key identifier", hint: "use \(expected)")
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
            guard isHostName(name[...]), name.contains("."), !name.contains("_") else {
                let isWildcard = name.hasPrefix("*.")
                throw SchemaValueError(
                    message: "\(quoted(text)) is \(isWildcard ? "a wildcard" : "not a host name")",
                    hint: isWildcard ? "list wildcard certificate files in certificates" : "use \(expected)")
            }
            return name
        }
    }
}
