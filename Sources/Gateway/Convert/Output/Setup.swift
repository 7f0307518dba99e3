import HTTP
import Model
import Posix

/// The commands and node file keys that the gateway file depends on.
struct Setup {
    var interface: String?
    /// Keys to add to each node file.
    var nodeSettings = Members()
    var sandbox: Sandbox = Sandbox()
    private var commands: [String] = []
    private var namesByKey: [String: String] = [:]
    private var passwords: [String: String] = [:]
    private var names = Names()
    private var fileRoots: Set<String> = []

    private static let sensitiveWords = "auth token secret key pass pwd cookie credential signature dsn database".words

    var steps: [String] {
        let option = interface.map { " --interface \(shellQuoted($0))" } ?? ""
        let first =
            "gwnode init --address UNUSED_IP\(option)  # on the standby; see the cutover in docs/start/convert.md"
        return [first] + commands.grouped(by: \.self).map { $0[0] } + ["gwnode config apply gateway.json5"]
    }

    var nodeFileKeys: [String] {
        let roots = fileRoots.isEmpty ? nil : Setting.texts(["/srv", "/var/www"] + fileRoots.sorted())
        return (nodeSettings + ["fileRoots": roots]).pairs.map { "\($0): \($1.written())," }
    }

    static func isSensitive(_ name: String) -> Bool {
        sensitiveWords.contains(where: name.lowercased().contains)
    }

    /// Responses cannot have secrets, so a header that looks like one is left out.
    static func isPublic(_ name: String, _ value: String) -> Bool {
        !isSensitive(name) || value.isEmpty || ["www-", "access-control-"].contains(where: name.lowercased().hasPrefix)
    }

    mutating func add(_ command: String) { commands.append(printable(command)) }

    /// The cluster has one set of consumers, so the password for one list would open the other's routes too.
    mutating func addUser(_ name: String, password: String, from source: Directive) {
        if passwords.updateValue(password, forKey: name) ?? password != password {
            source.fail("a user has another password in another list, but a consumer has only one; rename the user")
        }
    }

    /// Returns the same name for the same key, and different ones for different keys.
    mutating func name(for key: String, like text: String) -> String {
        if namesByKey[key] == nil { namesByKey[key] = names.unique(text) }
        return namesByKey[key] ?? text
    }

    func isFirstUse(of key: String) -> Bool { namesByKey[key] == nil }

    /// Returns the name under which the cluster will store the certificate.
    mutating func certificate(_ files: [String]) -> String {
        let stem =
            files[0].removing(suffix: "/fullchain.pem") ?? files[0].removing(suffix: ".pem")
            ?? files[0].removing(suffix: ".crt")
        let name = name(for: "certificate \(files[0])", like: (stem ?? files[0]).baseName)
        add(
            "gwnode certificates add \(name) \(files.map(shellQuoted).joined(separator: " "))  # a copy: repeat if you renew it"
        )
        return name
    }

    /// Returns the name of the secret that will hold the value.
    mutating func secret(_ value: String, named name: String, from source: Directive) -> String {
        let (key, isNew) = ("secret \(value)", isFirstUse(of: "secret \(value)"))
        let name = self.name(for: key, like: name.lowercased())
        if isNew { add("gwnode secrets set \(name)  # enter the value from \(Setting.comment("\(source.line)"))") }
        return name
    }

    /// Returns the value, or a reference to a secret if its name or form suggests a credential.
    mutating func hidingSecret(_ value: String, named name: String, from source: Directive) -> Setting {
        let isCredential =
            Self.isSensitive(name) || ["Basic ", "Bearer "].contains(where: value.hasPrefix) || value.contains("@")
        let template = try? Template(parsing: value)
        let text = (template?.texts.joined() ?? value).replacing("Bearer", with: "")
        guard isCredential, text.contains(where: { $0.isLetter || $0.isNumber }) else { return .text(value) }
        if let template, template.texts.count < template.parts.count {
            source.fail("the value may hold a password, so it is not copied; add it with `${secret:NAME}`")
        }
        return .secret(name: secret(value, named: name, from: source))
    }

    mutating func allowFiles(below root: String) {
        if !["/srv/", "/var/www/"].contains(where: (root + "/").hasPrefix) { fileRoots.insert(root) }
    }

    /// Adds the command that writes a shell script, and returns its path.
    mutating func script(_ name: String, _ lines: [String]) -> Setting {
        let (path, text) = ("/etc/gwnode/\(name)", (["#!/bin/sh"] + lines).map(shellQuoted).joined(separator: " "))
        add("printf '%s\\n' \(text) > \(path) && chmod 755 \(path)  # on each node")
        return .text(path)
    }
}
