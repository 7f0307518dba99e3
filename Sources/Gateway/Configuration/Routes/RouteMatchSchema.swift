import HTTP
import Model
import Posix

extension Schema where Value == RouteMatchConditions {
    static let routeMatch = object(
        .optional(
            "methods", .array(of: .method.distinct(), count: 0...16), default: [], parts: .allowed,
            "Methods to match. GET also matches HEAD. Default: all methods."
        ).example("[\"GET\", \"PUT\"]"),
        .optional(
            "headers", headerConditions,
            default: [], parts: .allowed,
            "Headers to match. A string is the exact value, and can use `${secret:NAME}`. true means present, and false means absent."
        ).example("{ \"X-Beta\": \"1\", \"Accept-Language\": { prefix: \"de\" } }"),
        .optional(
            "query", conditions(key: checkParameterName), default: [], parts: .allowed,
            "Decoded query parameters to match, with the same tests as headers. Only the first occurrence is tested."
        ).example("{ preview: true }"),
        .optional(
            "path", Schema<String>.matchedPath, parts: .allowed, "Condition on the whole path."
        ).example("{ regex: \"/users/[0-9]+\" }"),
        .optional(
            "cookies", conditions(key: checkCookieName), default: [], parts: .allowed,
            "Cookies to match, with the same tests as headers."
        ).example("{ beta: \"1\" }"),
        .optional(
            "clients",
            Schema<[IPNetwork]>.networks.rule(
                as: .unsafeSetting, { !$0.isEmpty }, message: "an empty list matches every client",
                hint: "list a network, or remove the route"), default: [], parts: .allowed,
            "Client networks to match. Other clients get the next best route. Default: all clients."
        ).withoutWrittenDefault.example("[\"10.0.0.0/8\"]"),
        make: { methods, headers, query, path, cookies, clients in
            RouteMatchConditions(
                methods: methods, headers: headers, query: query, path: path, cookies: cookies, clients: clients)
        })

    private static func conditions(
        key: @escaping @Sendable (String) throws(SchemaValueError) -> Void
    ) -> Schema<[RouteMatchConditions.Condition]> {
        Schema<[SchemaDictionaryEntry<RouteMatchConditions.ValueTest>]>.entries(
            of: .matchTest, maximumCount: 16, key: key
        )
        .map(write: { _ in "{}" }) { entries in
            entries.map { RouteMatchConditions.Condition(name: $0.key, test: $0.value) }.sorted { $0.name < $1.name }
        }
    }

    private static var headerConditions: Schema<[RouteMatchConditions.Condition]> {
        conditions { name throws(SchemaValueError) in try checkHeaderName(name, isAllowed: { _ in true }) }
            .rule(
                { $0.filter(\.testsHost).allSatisfy { if case .regex = $0.test { true } else { false } } },
                message: "Host can only be matched with a regex", hint: "use the route's host key"
            )
    }

    private static func checkCookieName(_ name: String) throws(SchemaValueError) {
        guard 1...128 ~= name.utf8.count, name.utf8.allSatisfy(ASCIICharacterSet.token.contains) else {
            throw SchemaValueError(message: "\(quoted(name)) is not a cookie name", hint: "use a name such as \"beta\"")
        }
    }

    private static func checkParameterName(_ name: String) throws(SchemaValueError) {
        guard 1...128 ~= name.utf8.count else {
            throw SchemaValueError(
                message: "\(quoted(name)) is not a parameter name", hint: "use a name of 1 to 128 bytes")
        }
    }
}
