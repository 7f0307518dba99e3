import HTTP
import Posix

/// The caching directives in the fields of a response. Dates are in seconds since 1970.
struct ResponseCachingFields {
    private var general = CacheDirectives()
    private(set) var targeted = CacheDirectives()
    private var statedAge: Int64?
    private(set) var date: Int64?
    /// An invalid or ambiguous date has passed (RFC 9111 section 5.3).
    private(set) var expires: Int64?
    private(set) var lastModified: Int64?
    private(set) var hasEntityTag = false
    private(set) var hasSetCookie = false
    private(set) var hasPragmaNoCache = false
    /// The length of the whole representation according to `Content-Range`.
    private(set) var completeLength: Int?

    init(_ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable) {
        var hasAge = false
        for index in 0..<head.fieldCount {
            let field = fields[index]
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            func isNamed(_ name: StaticString) -> Bool { source.equalsIgnoringCase(field.name, name) }
            switch field.name.count {
            case 3 where isNamed("age") && !hasAge:
                // Only the first value counts, and an invalid one is ignored (RFC 9111 section 5.1).
                hasAge = true
                var position = field.value.start
                let first = CommaSeparatedList.next(source.bytes, at: &position, to: field.value.end)
                statedAge = CacheDirectives.deltaSeconds(first ?? .empty, of: source)
            case 4 where isNamed("date"): date = date ?? HTTPDate.seconds(in: value)
            case 4 where isNamed("etag"): hasEntityTag = !value.isEmpty
            case 6 where isNamed("pragma") && source.hasElement("no-cache", in: field.value): hasPragmaNoCache = true
            case 7 where isNamed("expires"):
                let stated = HTTPDate.seconds(in: value) ?? .min
                expires = expires ?? stated == stated ? stated : .min
            case 10 where isNamed("set-cookie"): hasSetCookie = true
            case 13 where isNamed("cache-control"): general.parse(field.value, of: source)
            case 13 where isNamed("last-modified"): lastModified = HTTPDate.seconds(in: value)
            case 13 where isNamed("content-range"):
                completeLength = value.lastIndex(of: .slash).flatMap {
                    Int(String(decoding: value[($0 + 1)...], as: UTF8.self))
                }
            case 17 where isNamed("cdn-cache-control"): targeted.parseTargeted(field.value, of: source)
            case _: break
            }
        }
    }

    /// Whether `CDN-Cache-Control` overrides `Cache-Control` and `Expires` (RFC 9213 section 2.2).
    var isTargeted: Bool { targeted.isPresent && targeted.isValid }

    var directives: CacheDirectives { isTargeted ? targeted : general }

    /// Returns the age of the response on arrival, in milliseconds (RFC 9111 section 4.2.3).
    /// The optional apparent age from `Date` is left out, because a backend with a slow clock would turn the cache off.
    func age(delay: Nanoseconds) -> Int64 {
        max(statedAge.map { 1000 * $0 + delay.wholeMilliseconds } ?? 0, 0)
    }
}
