import Model
import State

/// The OpenAPI description of an operation, apart from its method and path.
struct OpenAPIOperation {
    /// The section under which the OpenAPI document lists an operation.
    enum Tag: String, CaseIterable {
        case node, cluster, configuration, routes, upstreams, members, secrets, keys, consumers, tokens
    }

    struct Parameter {
        enum Location: String {
            case path, query, header
        }

        var name: String
        var location: Location
        var summary: String
        var schema: JSONValue
        var isRequired = false
    }

    struct Body {
        var contentType = "application/json"
        var schema: JSONValue
        var isRequired = true
    }

    struct Response {
        var status: UInt16 = 200
        var contentType = "application/json"
        var schema: JSONValue
        var hasEntityTag = false
        /// Whether a parameter can ask for the text as a JSON object instead.
        var mayBeJSON = false

        /// Describes a JSON response whose schema is derived from `type`.
        static func document(_ type: any Decodable.Type, status: UInt16 = 200, hasEntityTag: Bool = false) -> Response {
            Response(status: status, schema: JSONSchemaDeriver.reference(to: type), hasEntityTag: hasEntityTag)
        }

        static func text(_ contentType: String = "text/plain; charset=utf-8", hasEntityTag: Bool = false) -> Response {
            Response(contentType: contentType, schema: ["type": "string"], hasEntityTag: hasEntityTag)
        }
    }

    var tag: Tag
    var summary: String
    var parameters: [Parameter] = []
    var body: Body?
    var response: Response
    /// The error status codes that this operation can return in addition to `commonErrorStatuses`.
    var errorStatuses: [UInt16] = []

    /// The error status codes that any request can get: malformed (400), missing token (401), cross-site or not
    /// allowed (403), too large (413, 431), too early after a start (503) or timed out (408, 504).
    static let commonErrorStatuses: [UInt16] = [400, 401, 403, 408, 413, 431, 503, 504]
    /// A linearizable read fails with 503 if there is no quorum.
    static let readErrorStatuses: [UInt16] = [503]
    /// A write fails with 503 if there is no quorum.
    static let writeErrorStatuses: [UInt16] = [503]
}

extension OpenAPIOperation.Parameter {
    static func path(_ name: String, _ summary: String, _ schema: JSONValue) -> Self {
        Self(name: name, location: .path, summary: summary, schema: schema, isRequired: true)
    }

    static func query(_ name: String, _ summary: String, _ schema: JSONValue) -> Self {
        Self(name: name, location: .query, summary: summary, schema: schema)
    }

    static let stale = query(
        "stale", "Read the node's local state, which may be out of date, without a quorum. No value is needed.",
        ["type": "string", "enum": ["", "true", "false"]])
    static let force = query(
        "force", "Accept a change that ends the service, or has to wait for a majority.",
        ["type": "string", "enum": ["true", "false"]])
    static let part = query("part", "Limits the operation to this part, or to the main file if it is `main`.", name)
    static let validate = query(
        "validate", "Review the change without making it.", ["type": "string", "enum": ["only"]])
    static let strict = query(
        "strict", "Refuse every harmful change with 409, not only a dangerous one.",
        ["type": "string", "enum": ["true", "false"]])
    static let confirm = query(
        "confirm",
        "Make the change even if it is harmful. Without this, a dangerous change gets 409, also with validate=only.",
        ["type": "string", "enum": ["true", "false"]])
    static let message = query("message", "A description of the change, for the history.", ["type": "string"])
    static let upstream = path(
        "upstream", "The name of an upstream, or PART/NAME for one that a part defines.",
        ["type": "string", "pattern": "^([A-Za-z0-9][A-Za-z0-9._-]{0,63}/)?[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"])
    static let address = path(
        "address", "Address of a backend, as in 10.0.0.1:8080, [fd00::1]:8080 or unix:/run/app.sock.",
        [
            "type": "string", "pattern": .string("^(\(AddressPattern.ipAndPort)|\(AddressPattern.unixSocket))$"),
            "examples": ["10.0.0.1:8080"],
        ])
    static let route = path(
        "route", "The name of a route with a split, its path, or its host and path.",
        ["type": "string", "examples": ["checkout", "example.org/v1"]])
    static let registration = path("name", "The name under which the backend registers.", name)
    static let token = path("name", "The name of a token.", name)
    static let url = Self(
        name: "url", location: .query, summary: "The request URL.",
        schema: [
            "type": "string", "pattern": "^[Hh][Tt][Tt][Pp][Ss]?://.", "examples": ["https://example.org/api?x=1"],
        ], isRequired: true)
    static let consumer = path(
        "consumer", "The name of a consumer.",
        ["type": "string", "pattern": ConsumerImportDocument.Consumer.namePattern])
    static let secret = path("secret", "The name of a secret.", name)
    static let certificate = path("certificate", "The name of a stored certificate.", name)
    static let certifiedHost = path("host", "The host name or wildcard of an ACME certificate.", ["type": "string"])
    static let consumerKey = path("id", "The key's ID, as shown in the list of consumers.", ["type": "string"])
    static let node = path(
        "id", "The id of a node.",
        ["type": "integer", "minimum": 1, "maximum": .integer(NodeConfiguration.nodeIDRange.upperBound)])
    static let key = path(
        "key", "The name of a key: \(KeyValueKey.syntaxDescription). Slashes need no escaping.", keySchema)
    static let ifMatch = Self(
        name: "If-Match", location: .header,
        summary: "Quoted revisions, one of which must be the current one, or *.",
        schema: ["type": "string", "pattern": #"^(\*|"[0-9]{1,19}"(, ?"[0-9]{1,19}"){0,15})$"#])
    static let ifNoneMatch = Self(
        name: "If-None-Match", location: .header,
        summary: "Use * to write only if the key does not exist. Excludes If-Match.",
        schema: ["type": "string", "enum": ["*"]])

    static func revision(_ name: String, _ summary: String) -> Self { query(name, summary, number) }

    static let number: JSONValue = ["type": "integer", "minimum": 0, "format": "uint64"]
    static let name: JSONValue = ["type": "string", "pattern": "^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"]
    private static let keySchema: JSONValue = [
        "type": "string", "pattern": "^[A-Za-z0-9_-][A-Za-z0-9._-]{0,63}(/[A-Za-z0-9_-][A-Za-z0-9._-]{0,31})?$",
        "examples": ["deploy/lock"],
    ]
}

/// Regular expressions for the forms that addresses have in the admin API.
enum AddressPattern {
    private static let octet = "(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])"
    private static let port = "(6553[0-5]|655[0-2][0-9]|65[0-4][0-9]{2}|6[0-4][0-9]{3}|[1-5][0-9]{4}|[1-9][0-9]{0,3})"
    private static let ipv6 = #"\[[0-9A-Fa-f:.]{2,45}\]"#

    static let ipAndPort = #"((\#(octet)\.){3}\#(octet)|\#(ipv6)):\#(port)"#
    static let hostAndPort = "([A-Za-z0-9_.-]{1,253}|\(ipv6)):\(port)"
    static let unixSocket = "unix:/.+"
}
