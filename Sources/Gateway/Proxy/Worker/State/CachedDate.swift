import HTTP
import Posix

/// The Date value for responses that lack one, formatted once a second.
struct CachedDate {
    private(set) var value = HTTPDate(.now())
    private var validUntil = Instant.zero

    /// Formats the cached `Date` header value again if it is a second old. Returns true if it did.
    @inline(__always)
    mutating func refresh(at now: Instant) -> Bool {
        if now < validUntil { return false }
        value = HTTPDate(.now())
        validUntil = now + .seconds(1)
        return true
    }
}
