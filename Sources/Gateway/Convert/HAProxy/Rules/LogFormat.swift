/// Translates the log formats of header values, bodies and redirects into templates.
struct LogFormat {
    /// The template for the request's Host header.
    var host: String = "{header}[host]"
    /// The template for the listener's port. The placeholder gives the one in Host, which differs behind NAT.
    var port: String = "{port}"
    /// HAProxy no longer has the request's headers when it runs the rules for responses.
    var seesRequestHeaders: Bool = true
    /// Returns the sample expression that a variable holds.
    var expandingVariable: (String) -> String = { $0 }

    private static let aliases: [String: String] = [
        "ci": "src", "fp": "dst_port", "ID": "unique-id", "HPO": "path",
    ]
    private static let samples: [String: String] = [
        "src": "{client}", "path": "{path}", "pathq": "{path}{query}", "url": "{path}{query}",
        "capture.req.uri": "{path}{query}", "ssl_fc,iif(https,http)": "{scheme}", "unique-id": "{requestId}",
        "uuid": "{requestId}", "uuid()": "{requestId}", "ssl_c_der,base64": "{clientCertificate}",
        "ssl_c_chain_der,base64": "{clientCertificateChain}",
    ]

    /// Returns nil if the format has a variable for which there is no placeholder.
    func template(_ format: String) -> String? {
        replacingVariables(in: format, startingWith: "%") { rest in
            if rest.hasPrefix("%") { return ("%", 1) }
            guard rest.hasPrefix("[") else {
                let alias = String(rest.prefix(while: \.isLetter))
                if alias == "HQ" { return ("{query}", alias.count) }
                return Self.aliases[alias].flatMap(placeholder).map { ($0, alias.count) }
            }
            guard let end = rest.firstIndex(of: "]") else { return nil }
            let sample = String(rest[..<end].dropFirst())
            return placeholder(for: expandingVariable(sample)).map { ($0, sample.count + 2) }
        }
    }

    private func placeholder(for sample: String) -> String? {
        if sample == "dst_port" { return port }
        if let placeholder = Self.samples[sample] { return placeholder }
        guard seesRequestHeaders, let fetch = ["hdr(", "req.hdr(", "req.fhdr("].first(where: sample.hasPrefix) else {
            return nil
        }
        let name = sample.dropFirst(fetch.count).prefix { $0 != ")" }.lowercased()
        let converters = sample.dropFirst(fetch.count + name.count + 1)
        // `hdr` gives the last element, which is the client that a trusted proxy has seen.
        if name == "x-forwarded-for", fetch != "req.fhdr(", converters.isEmpty { return "{client}" }
        guard name == "host" else { return converters.isEmpty && !name.contains(",") ? "{header}[\(name)]" : nil }
        switch converters.replacing(",lower", with: "") {
        case "": return host
        case ",field(1,:)", ",word(1,:)", ",host_only": return "{host}"
        default: return nil
        }
    }
}
