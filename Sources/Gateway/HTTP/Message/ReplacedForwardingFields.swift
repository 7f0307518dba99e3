/// The forwarding fields that a route sets in place of the gateway.
public struct ReplacedForwardingFields: OptionSet, Sendable {
    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The set is empty for any other header.
    public init(named name: String) {
        switch name.lowercased() {
        case "x-forwarded-proto": self = .proto
        case "x-forwarded-host": self = .host
        case "forwarded": self = .forwarded
        case _: self = []
        }
    }

    static var proto: Self { Self(rawValue: 1) }
    static var host: Self { Self(rawValue: 2) }
    static var forwarded: Self { Self(rawValue: 4) }
    /// X-Forwarded-Port, which a route can also remove or add to.
    public static var port: Self { Self(rawValue: 8) }
}
