import Configuration
import Model
import Posix

/// The body of `POST /v1/consumers`.
package struct ConsumerImportDocument: Codable, Equatable, Sendable, JSONSchemaAnnotated {
    package struct Problem: Error {
        package var message: String
        package var hint: String
    }

    package struct Consumer: Codable, Equatable, Sendable, JSONSchemaAnnotated {
        package var name: String
        package var groups: [String]?
        package var keys: [String]?
        package var passwordHash: String?

        package init(name: String, groups: [String]?, keys: [String]? = nil, passwordHash: String? = nil) {
            self.name = name
            self.groups = groups
            self.keys = keys
            self.passwordHash = passwordHash
        }

        static let namePattern: JSONValue = "^[A-Za-z0-9][A-Za-z0-9._@+-]{0,63}$"

        static var properties: [String: [String: JSONValue]] {
            [
                "name": ["pattern": namePattern],
                "groups": ["description": "Groups to add.", "maxItems": .integer(APIConsumers.Limit.groups)],
                "keys": ["description": "API keys to add.", "maxItems": .integer(APIConsumers.Limit.keys)],
                "passwordHash": [
                    "description": "A hash from an htpasswd file: bcrypt, apr1, MD5-crypt or SHA-crypt.",
                    "pattern": #"^\$(2[aby]|apr1|1|5|6)\$"#,
                ],
            ]
        }

        /// Checks the consumer. No problem quotes a value, because a credential may be in the wrong column.
        package func entry(at time: WallTime) throws(Problem) -> APIConsumerImport.Entry {
            guard APIConsumers.isName(name) else {
                throw Problem(message: "invalid consumer name", hint: "use \(APIConsumers.nameRule)")
            }
            var consumer = APIConsumer(groups: groups ?? [])
            guard consumer.groups.allSatisfy(Schema<String>.isName) else {
                throw Problem(message: "invalid group", hint: "use 1 to 64 letters, digits, `-`, `_` or `.`")
            }
            consumer.keys = keys?.compactMap { StoredAPIKey(importing: $0, at: time) } ?? []
            guard consumer.keys.count == keys?.count ?? 0 else {
                let length = APIConsumerImport.Limit.keyBytes
                throw Problem(
                    message: "invalid key",
                    hint: "use \(length.lowerBound) to \(length.upperBound) ASCII characters without spaces")
            }
            consumer.password = passwordHash.flatMap(PasswordHash.init(importing:))
            guard consumer.password != nil || passwordHash == nil else {
                throw Problem(
                    message: "unsupported password hash",
                    hint: "use \(PasswordHash.importRule); `htpasswd -B` sets a new password with bcrypt")
            }
            return APIConsumerImport.Entry(name, consumer)
        }
    }

    package var consumers: [Consumer]

    package init(consumers: [Consumer]) { self.consumers = consumers }

    static let example = #"{"consumers": [{"name": "mobile", "keys": ["c0ffee-5ecre7-4711"]}]}"#

    static var properties: [String: [String: JSONValue]] {
        ["consumers": ["maxItems": .integer(APIConsumerImport.Limit.consumers)]]
    }
}
