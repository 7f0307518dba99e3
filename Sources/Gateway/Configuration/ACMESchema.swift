extension Schema where Value == ACMESettings {
    static let acmeSettings = object(
        .optional("email", .emailAddress, "Address for messages of the ACME server. Default: none."),
        .optional(
            "directory", .directoryAddress,
            "Directory URL of the ACME server. Default: Let's Encrypt. For tests use its staging directory, which has higher "
                + "limits."
        ).example("\"https://acme-staging-v02.api.letsencrypt.org/directory\""),
        .optional(
            "names", .array(of: .certificateName.distinct(), count: 1...ManagedCertificates.Limit.names), default: [],
            "Host names, each of which gets a certificate. Default: all hosts of the routes that are public names, without "
                + "wildcards."
        ).example("[\"shop.example.org\"]"),
        .optional(
            "authority", .absolutePath,
            "PEM file with the CA certificates for the directory. Must exist on every node. Default: the system's CA "
                + "certificates."),
        .optional(
            "externalAccount", .externalAccount, "Account at the CA, if it requires one (external account binding)."),
        make: Value.init)
}

extension Schema where Value == ACMESettings.ExternalAccount {
    fileprivate static let externalAccount = object(
        .required("id", .accountID, "Key identifier from the CA."),
        .required("key", .absolutePath, "File with the HMAC key from the CA, in Base64url. Must exist on every node."),
        make: Value.init)
}

extension Schema where Value == String {
    fileprivate static var accountID: Schema {
        let noun = "a key identifier of 1 to 256 visible characters"
        return text(noun) { text throws(TextFault) in
            guard 1...256 ~= text.utf8.count, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else {
                throw TextFault(wrong: "\(quoted(text)) is not a key identifier", right: "use \(noun)")
            }
            return text
        }
    }

    fileprivate static var emailAddress: Schema {
        let noun = "an email address such as \"ops@example.org\""
        return text(noun) { text throws(TextFault) in
            let parts = text.split(separator: "@", omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[0].isEmpty, isHostName(parts[1]), text.utf8.count <= 254,
                text.utf8.allSatisfy({ 0x21...0x7e ~= $0 && !"?,<>\"".utf8.contains($0) })
            else { throw TextFault(wrong: "\(quoted(text)) is not an email address", right: "use \(noun)") }
            return text
        }
    }

    fileprivate static var directoryAddress: Schema {
        let noun = "an address such as \"https://acme.example.org/directory\""
        return text(noun) { text throws(TextFault) in
            guard text.utf8.count <= 1024, let address = WebAddress(text), address.isSecure else {
                throw TextFault(wrong: "\(quoted(text)) is not an https address", right: "use \(noun)")
            }
            return "\(address)"
        }
    }

    fileprivate static var certificateName: Schema {
        let noun = "a host name such as \"shop.example.org\""
        return text(noun) { text throws(TextFault) in
            let name = text.lowercased()
            guard isHostName(name[...]), name.contains("."), !name.contains("_") else {
                let isWildcard = name.hasPrefix("*.")
                throw TextFault(
                    wrong: "\(quoted(text)) is \(isWildcard ? "a wildcard" : "not a host name")",
                    right: isWildcard ? "use certificates for wildcards" : "use \(noun)")
            }
            return name
        }
    }
}
