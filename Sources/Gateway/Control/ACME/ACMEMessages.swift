import COpenSSL
import FoundationEssentials
import Model
import TLS

/// The JSON objects that an ACME client and server exchange (RFC 8555 section 7).
enum ACMEMessages {
    struct Directory: Decodable {
        struct Metadata: Decodable {
            var externalAccountRequired: Bool?
            /// The descriptions of the certificate profiles, by name.
            var profiles: Lenient<[String: Lenient<String>]>?
        }

        var newNonce: String
        var newAccount: String
        var newOrder: String
        var renewalInfo: Lenient<String>?
        var meta: Metadata?
    }

    /// A member that is ignored if it has another type, because certificates can be obtained without it.
    struct Lenient<Value: Decodable>: Decodable {
        var value: Value?

        init(from decoder: any Decoder) { value = try? decoder.singleValueContainer().decode(Value.self) }
    }

    struct Account: Decodable {
        var status: Status?
    }

    struct AccountUpdate: Encodable {
        var contact: [String]
    }

    /// The period in which the CA wants a certificate to be renewed (RFC 9773 section 4.2).
    struct RenewalInfo: Decodable {
        struct Window: Decodable {
            var start: String
            var end: String
        }

        var suggestedWindow: Window
    }

    enum Status: String, Decodable {
        case pending, ready, processing, valid, invalid, deactivated, expired, revoked
    }

    struct Order: Decodable {
        var status: Status
        var authorizations: [String]?
        var finalize: String?
        var certificate: String?
        var error: ACMEProblem?
    }

    struct Authorization: Decodable {
        var status: Status
        var challenges: [Challenge]?
    }

    struct Challenge: Decodable {
        var type: String
        var url: String?
        var token: String?
        var status: Status?
        var error: ACMEProblem?
    }

    struct NewAccount: Encodable {
        var termsOfServiceAgreed = true
        var contact: [String]?
        var externalAccountBinding: FlattenedJWS?
    }

    struct NewOrder: Encodable {
        struct Identifier: Encodable {
            var type = "dns"
            var value: String
        }

        var identifiers: [Identifier]
        var profile: String?
        var replaces: String?
    }

    struct FinalizeRequest: Encodable {
        var csr: String
    }

    struct Empty: Encodable {}

    static func decode<Message: Decodable>(_ type: Message.Type, _ body: [UInt8]) -> Message? {
        try? JSONDecoder().decode(type, from: Data(body))
    }

    static func encode(_ message: some Encodable) -> [UInt8] {
        // ACME messages contain only strings, numbers and arrays, so encoding cannot fail.
        (try? JSONEncoder().encode(message)).map { [UInt8]($0) } ?? []
    }
}
