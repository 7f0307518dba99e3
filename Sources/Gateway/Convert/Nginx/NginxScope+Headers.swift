import HTTP

extension NginxScope {
    /// Browsers and proxies send the headers that start like this, and always with hyphens.
    private static let standardPrefixes: [String] =
        "user-agent accept- content- cache-control if- sec- access-control- x-request-id x-requested-with cf-".words

    /// Returns the other name under which a `$http_` variable finds the header, if nginx admits underscores.
    func underscoredSpelling(of header: String) -> String? {
        guard header.contains("-"), let line = lineAdmittingUnderscores, KnownField(named: header) == .unknown,
            !Self.standardPrefixes.contains(where: header.lowercased().hasPrefix)
        else { return nil }
        let spelling = header.replacing("-", with: "_")
        guard KnownField(named: spelling) == .unknown else { return nil }
        line.used()
        if header.count(where: { $0 == "-" }) > 1 {
            line.report("variables do not find headers whose names mix hyphens and underscores")
        }
        return spelling
    }

    private var lineAdmittingUnderscores: Directive? {
        if let line = last("underscores_in_headers"), line.value == "on" { return line }
        if let line = last("ignore_invalid_headers"), line.value == "off" { return line }
        return nil
    }
}
