import Model
import Posix

extension SchemaField where Value == StickySessionSettings? {
    static var sticky: SchemaField {
        .optional(
            "sticky", .stickySessions, default: nil,
            "Sticky sessions: a cookie keeps each client on the same backend. Default: off.")
    }
}

extension Schema where Value == StickySessionSettings? {
    fileprivate static let stickySessions = Schema<StickySessionSettings>.object(
        secret, cookie, secure, sameSite, maximumAge,
        make: { secret, cookie, secure, sameSite, maximumAge in
            StickySessionSettings(
                cookie: cookie, secret: secret, isSecure: secure, sameSite: sameSite, maximumAge: maximumAge)
        }
    ).rule(
        at: "sameSite", { $0.sameSite != .none || $0.isSecure }, message: "browsers refuse \"none\" without secure",
        hint: "add secure: true"
    ).map { $0 }.orShorthand(.boolean) { $0 ? StickySessionSettings() : nil }.map(write: { _ in "false" }) { $0 }

    private static var secret: SchemaField<String?> {
        .optional(
            "secret", Schema<String>.secretText,
            "Secret that hides backend addresses in the cookie. Changing it ends all sticky sessions. "
                + "Default: a secret that the cluster generates and stores."
        ).optional(since: .second)
    }

    private static var cookie: SchemaField<String> {
        .optional(
            "cookie", .name, default: StickySessionSettings.standardCookie,
            "Name of the cookie. If several upstreams use the default, each appends its own name.")
    }

    private static var secure: SchemaField<Bool> {
        .optional(
            "secure", .boolean, default: false, "Set the Secure attribute: browsers send the cookie only over HTTPS.")
    }

    private static var sameSite: SchemaField<StickySessionSettings.SameSite> {
        .optional(
            "sameSite", .choice, default: StickySessionSettings.SameSite.lax,
            "SameSite attribute of the cookie. \"none\" needs secure.")
    }

    private static var maximumAge: SchemaField<Nanoseconds?> {
        .optional(
            "maximumAge", Schema<Nanoseconds>.duration(from: .seconds(1), to: .seconds(400 * 86_400)),
            "Lifetime of the cookie (Max-Age). Default: until the browser closes.")
    }
}

extension Schema where Value == String {
    fileprivate static var secretText: Schema {
        let expected = "a string of 16 to 128 bytes"
        return text(expected) { text throws(SchemaValueError) in
            guard 16...128 ~= text.utf8.count else {
                throw SchemaValueError(message: "found \(text.utf8.count) bytes", hint: "use \(expected)")
            }
            return text
        }
    }
}
