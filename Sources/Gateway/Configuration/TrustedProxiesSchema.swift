import HTTP
import Model
import Posix

extension Schema where Value == TrustedProxies {
    /// The schema of a listener's `clients`.
    static let listenerClients: Schema = object(networksField, headerField) { networks, header in
        TrustedProxies(networks, field: header.field, addressHeader: header.addressHeader)
    }

    static var networksField: SchemaField<[IPNetwork]> {
        .optional(
            "trustedProxies", .array(of: .proxyNetwork, count: 0...ClientPolicy.maximumTrustedProxies), default: [],
            parts: .refused,
            "Networks of trusted proxies in front of the gateway. Their forwarded headers are accepted and passed on.")
    }

    /// The value has no networks.
    static var headerField: SchemaField<TrustedProxies> {
        .optional(
            "forwardedField", header, default: .none, parts: .refused,
            "Header in which trusted proxies pass the client's address. Of the two standard ones, the other can be "
                + "forged and is removed.")
    }

    private static var header: Schema {
        let (prefix, standard) = ("header:", Schema<ClientAddressField>.choice)
        let other = "another header, as in \"header:CF-Connecting-IP\""
        let expected = "\"x-forwarded-for\", \"forwarded\" or \(other)"
        let schema: Schema = text(expected) { text throws(SchemaValueError) in
            if let field = ClientAddressField(rawValue: text) { return TrustedProxies([], field: field) }
            guard text.hasPrefix(prefix) else {
                let keywords = ClientAddressField.allCases.map(\.rawValue)
                throw SchemaValueError(
                    message: "\(quoted(text)) is unknown",
                    hint: SchemaReadingContext.suggestion(for: text, among: keywords, else: "use \(expected)"))
            }
            let name = String(text.dropFirst(prefix.count).drop { $0 == " " })
            try checkHeaderName(name) { _ in true }
            guard name.lowercased() != ClientAddressField.forwarded.rawValue else {
                throw SchemaValueError(message: "that header has a syntax of its own", hint: "use \"forwarded\"")
            }
            return TrustedProxies([], addressHeader: name)
        }
        // The shape lists the keywords, so that editors can offer them.
        let shape = SchemaShape.shorthand(standard.shape, full: .scalar(other, .text))
        return Schema(shape, write: { standard.write($0.field) }, read: schema.read)
    }
}
