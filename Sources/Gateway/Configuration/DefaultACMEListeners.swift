import Model

/// Expands a top-level `acme` key into the usual HTTP and HTTPS listeners before the schema reads the gateway file.
enum DefaultACMEListeners {
    static func resolve(_ file: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard case .object(var members) = file.content, let index = members.firstIndex(where: { $0.key == "acme" })
        else {
            return file
        }
        let acme = members.remove(at: index)
        if file.member("listeners") == nil {
            members.append(JSON5Member(implied: "listeners", listeners(acme)))
        } else {
            reader.inside(key: "acme") {
                $0.report(at: acme.keyOffset, "cannot be combined with listeners", "move it into a listener's tls")
            }
        }
        return JSON5Value(content: .object(members), offset: file.offset, end: file.end)
    }

    /// Builds the HTTP and HTTPS listeners that a top-level `acme` key implies. Their values take the source position
    /// of `acme`, so that problems are reported there.
    private static func listeners(_ acme: JSON5Member) -> JSON5Value {
        func value(_ content: JSON5Value.Content) -> JSON5Value {
            JSON5Value(content: content, offset: acme.value.offset, end: acme.value.end)
        }
        func listener(_ name: String, _ port: Int, _ extra: JSON5Member) -> JSON5Value {
            let number = JSON5Number(literal: "\(port)", value: Double(port), integer: port)
            return value(
                .object([
                    JSON5Member(implied: "name", value(.string(name))),
                    JSON5Member(implied: "port", value(.number(number))),
                    extra,
                ]))
        }
        return value(
            .array([
                listener("http", 80, JSON5Member(implied: "redirectTo", value(.string("https")))),
                listener("https", 443, JSON5Member(implied: "tls", value(.object([acme])))),
            ]))
    }
}
