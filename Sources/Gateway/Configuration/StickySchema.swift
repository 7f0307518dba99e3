import Model
import Posix

extension SchemaField where Value == StickySessionSettings? {
    static var sticky: SchemaField {
        .optional(
            "sticky", .stickySessions, default: nil, parts: .allowed,
            "Sticky sessions: a cookie keeps each client on the same backend. Default: off.")
    }
}

extension Schema where Value == StickySessionSettings? {
    fileprivate static let stickySessions = Schema<StickySessionSettings>.object(
        secret, cookie, secure, sameSite, maximumAge,
        make: { secret, cookie, secure, sameSite, maximumAge in
            var settings = StickySessionSettings(
                cookie: cookie, secret: secret?.value, isSecure: secure, sameSite: sameSite, maximumAge: maximumAge)
            if settings.secret == nil { settings.secretReference = secret }
            return settings
        }
    ).rule(
        at: "sameSite", { $0.sameSite != .unrestricted || $0.isSecure },
        message: "browsers refuse \"none\" without secure",
        hint: "add secure: true"
    ).map { $0 }.orShorthand(.boolean) { $0 ? StickySessionSettings() : nil }.map(write: { _ in "false" }) { $0 }

    private static var secret: SchemaField<SecretText?> {
        .optional(
            "secret", Schema<SecretText>.secretText("a string", bytes: 16...128), parts: .allowed,
            "Secret that hides backend addresses in the cookie. Changing it ends all sticky sessions. "
                + "Default: a secret that the cluster generates and stores."
        )
    }

    private static var cookie: SchemaField<String> {
        .optional(
            "cookie",
            Schema<String>.name.rule(
                as: .unsafeSetting, { !applicationCookies.contains($0) },
                message: "gwnode sets this cookie itself, which would overwrite the application's session cookie",
                hint: "choose a name that the application does not use, or use the default"),
            default: StickySessionSettings.standardCookie, parts: .allowed,
            "Name of the cookie. If several upstreams use the default, each appends its own name.")
    }

    private static let applicationCookies: Set<String> = [
        "ASP.NET_SessionId", "JSESSIONID", "PHPSESSID", "connect.sid", "sessionid",
    ]

    private static var secure: SchemaField<Bool> {
        .optional(
            "secure", .boolean, default: false, parts: .allowed,
            "Always set the Secure attribute, with which browsers send the cookie only over HTTPS.")
    }

    private static var sameSite: SchemaField<StickySessionSettings.SameSite?> {
        .optional(
            "sameSite", Schema<StickySessionSettings.SameSite>.choice, parts: .allowed,
            "SameSite attribute of the cookie. \"none\" needs secure. "
                + "Default: None with Secure for clients that use HTTPS, and Lax for the others.")
    }

    private static var maximumAge: SchemaField<Nanoseconds?> {
        .optional(
            "maximumAge", Schema<Nanoseconds>.duration(from: .seconds(1), to: .seconds(400 * 86_400)), parts: .allowed,
            "Lifetime of the cookie (Max-Age). Default: until the browser closes.")
    }
}
