import Model
import Posix

/// The response body of `GET /v1/consumers`, sorted by consumer name.
package struct ConsumersDocument: Codable, Sendable {
    package struct Key: Codable, Sendable {
        /// The first characters of the API key, which identify it. The rest of the key is never stored in plaintext.
        package var id: String
        /// The time at which the key was created, in RFC 3339 format.
        package var createdAt: String
    }

    package struct Consumer: Codable, Sendable {
        package var name: String
        package var groups: [String]
        package var keys: [Key]
        package var hasPassword: Bool
    }

    package var consumers: [Consumer]

    init(_ consumers: APIConsumers) {
        self.consumers = consumers.entries.sorted { $0.key < $1.key }.map { name, consumer in
            Consumer(
                name: name, groups: consumer.groups,
                keys: consumer.keys.map { Key(id: $0.id, createdAt: $0.createdAt.description) },
                hasPassword: consumer.password != nil)
        }
    }
}

/// The body of `PUT /v1/consumers/{consumer}`.
package struct ConsumerDocument: Codable, Sendable, JSONSchemaAnnotated {
    /// The groups that the consumer belongs to. The default is none.
    package var groups: [String]?

    package init(groups: [String]?) { self.groups = groups }

    static var properties: [String: [String: JSONValue]] {
        [
            "groups": [
                "description": "The groups that the consumer belongs to. Routes can refer to them. Default: none.",
                "items": OpenAPIOperation.Parameter.name, "maxItems": .integer(APIConsumers.Limit.groups),
            ]
        ]
    }
}

/// The body of `PUT /v1/consumers/{consumer}/password`.
package struct PasswordDocument: Codable, Sendable, JSONSchemaAnnotated {
    package var password: String

    package init(password: String) { self.password = password }

    static var properties: [String: [String: JSONValue]] {
        [
            "password": [
                "minLength": .integer(PasswordHash.Limit.password.lowerBound),
                "maxLength": .integer(PasswordHash.Limit.password.upperBound), "pattern": #"^[^\x00-\x1f\x7f]*$"#,
            ]
        ]
    }
}

/// The response body of `POST /v1/consumers/{consumer}/keys`.
package struct NewKeyDocument: Codable, Sendable {
    package var id: String
    /// The complete API key, which is revealed only in this response.
    package var key: String
}

/// The body of `POST /v1/sign-outs`, which has exactly one of its keys.
package struct SignOutDocument: Codable, Equatable, Sendable, JSONSchemaAnnotated {
    package var consumer: String?
    package var provider: String?

    package init(consumer: String) { self.consumer = consumer }
    package init(provider: String) { self.provider = provider }

    static var properties: [String: [String: JSONValue]] {
        [
            "consumer": ["description": "The person whose sessions end, as PROVIDER/NAME."],
            "provider": ["description": "The auth provider all of whose sessions end, in place of consumer."],
        ]
    }
}
