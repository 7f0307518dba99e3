import Model
import Posix
import State

/// The body of `PUT /v1/upstreams/{upstream}/registrations/{name}`.
package struct RegistrationDocument: Codable, Sendable, JSONSchemaAnnotated {
    package var address: String
    /// How long a backend's self-registration lasts unless the backend renews it.
    package var ttlSeconds: Int
    /// The backend's load-balancing weight. The default is 1.
    package var weight: Int?

    package init(_ registration: BackendRegistration) {
        address = registration.address.description
        ttlSeconds = registration.timeToLiveSeconds
        weight = registration.weight
    }

    static var properties: [String: [String: JSONValue]] {
        let (ttlRange, weights) = (BackendRegistrations.ttlRange, GatewayLimits.backendWeights)
        return [
            "address": [
                "description": "The backend's address, such as 10.0.0.1:8080 or [fd00::1]:8080.",
                "pattern": .string("^\(AddressPattern.ipAndPort)$"), "examples": ["10.0.0.9:8080"],
            ],
            "ttlSeconds": [
                "description": "How long the registration lasts unless it is renewed.",
                "minimum": .integer(ttlRange.lowerBound),
                "maximum": .integer(ttlRange.upperBound),
            ],
            "weight": [
                "description": "The load-balancing weight. Default: 1.", "minimum": .integer(weights.lowerBound),
                "maximum": .integer(weights.upperBound),
            ],
        ]
    }
}

/// The response body of `PUT /v1/upstreams/{upstream}/registrations/{name}`.
package struct RegisteredDocument: Codable, Sendable {
    package var id: String
    package var address: String
    package var ttlSeconds: Int
    package var weight: Int
    /// Whether the backend was already registered, so that only the expiry of its registration was extended.
    package var renewed: Bool

    init(_ id: String, _ registration: BackendRegistration, renewed: Bool) {
        self.id = id
        address = registration.address.description
        ttlSeconds = registration.timeToLiveSeconds
        weight = registration.weight
        self.renewed = renewed
    }
}

/// The response body of `GET /v1/upstreams/{upstream}/registrations`, sorted by ID.
package struct RegistrationsDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        package var id: String
        package var address: String
        package var ttlSeconds: Int
        package var weight: Int
    }

    package var registrations: [Entry]

    init(_ registrations: BackendRegistrations, of upstream: String) {
        self.registrations = registrations.entries.filter { $0.key.upstream == upstream }
            .sorted { $0.key < $1.key }.map { key, entry in
                Entry(
                    id: key.id, address: entry.registration.address.description,
                    ttlSeconds: entry.registration.timeToLiveSeconds, weight: entry.registration.weight)
            }
    }
}
