import HTTP
import Posix
import Testing

/// The parsers of the fields that decide whether a response is cached.
@Suite struct CachingFieldTests {
    private static func seconds(_ text: String) -> Int64? { Array(text.utf8).withUnsafeBytes(HTTPDate.seconds) }

    private static func directives(_ text: [UInt8], isTargeted: Bool) -> CacheDirectives {
        var directives = CacheDirectives()
        text.withUnsafeBytes { bytes in
            let value = HeadByteRange(offset: 0, count: bytes.count)
            if isTargeted { directives.parseTargeted(value, of: bytes) } else { directives.parse(value, of: bytes) }
        }
        return directives
    }

    @Test(arguments: [
        "Sun, 06 Nov 1994 08:49:37 GMT", "SUN, 06 nov 1994 08:49:37 gmt", "Sunday, 06-Nov-94 08:49:37 GMT",
        "Sun Nov  6 08:49:37 1994", "Sun Nov 06 08:49:37 1994",
    ])
    func parsesDates(text: String) { #expect(Self.seconds(text) == 784_111_777) }

    @Test(arguments: [
        "", "0", "Sun", "Sun, 06 Nov 1994 08:49:37 UTC", "Sun, 06 Nov 94 08:49:37 GMT", "Sun 06 Nov 1994 08:49:37 GMT",
        "Sun, 06  Nov 1994 08:49:37 GMT", "Sun, 06-Nov-1994 08:49:37 GMT", "Sun, 06 Nov 1994 08.49.37 GMT",
        "Sun, 06 Nov 1994 8:49:37 GMT", "Sun, 31 Nov 1994 08:49:37 GMT", "Sun, 29 Feb 1900 08:49:37 GMT",
        "Sun, 06 Nov 1994 24:00:00 GMT", "Son, 06 Nov 1994 08:49:37 GMT", "Sun, 06 Nov 1994 08:49:37 GMT;",
    ])
    func rejectsInvalidDates(text: String) { #expect(Self.seconds(text) == nil) }

    @Test func readsTheDatesThatItWrites() {
        var random = RandomSource(seed: 1)
        for _ in 0..<2000 {
            let seconds = Int64(random.below(100_000)) * 86_400 + Int64(random.below(86_400))
            let date = HTTPDate(WallTime(millisecondsSince1970: 1000 * seconds))
            #expect(withUnsafeBytes(of: date, HTTPDate.seconds) == seconds)
        }
    }

    @Test(arguments: [
        ("max-age=60", true, true), ("a, max-age=60", true, true), (",, max-age=60 ,", true, false),
        ("MAX-AGE=60", true, false), ("max-age=\"60\"", true, false), ("max-age=60;a=1", false, true),
        ("max-age=60, a=\"x\\\", y\"", true, true), ("max-age=60, a=(b 1.5;c ?0), d=:YQ==:", false, true),
        ("max-age=60, a=\"x", false, false), ("max-age=60 public", false, false), ("max-age= 60", false, false),
        ("max-age=60.0", false, false), ("max-age=-60", false, false), ("max-age", false, false),
        ("max-age=60, a=(b", false, false), ("max-age=60, a=1234567890123456", true, false),
    ])
    func checksTheSyntaxOfDirectives(text: String, isValid: Bool, isValidIfTargeted: Bool) {
        for (isTargeted, expected) in [(false, isValid), (true, isValidIfTargeted)] {
            let directives = Self.directives(Array(text.utf8), isTargeted: isTargeted)
            #expect(directives.isValid == expected && (!expected || directives.maxAge == 60))
        }
    }

    /// However the rest of the field is damaged, a leading `private` never permits sharing.
    @Test func damagedDirectivesStayPrivate() {
        let parts = ["max-age", "public", "=", "60", ",", ";", " ", "\"", "\\", "(", ")", ":", "?", "-", ".", "*", "é"]
        var random = RandomSource(seed: 2)
        for _ in 0..<5000 {
            let rest = (0..<random.below(9)).map { _ in parts[Int(random.below(UInt32(parts.count)))] }
            let text = Array(("private" + [",", ";", " "][Int(random.below(3))] + rest.joined()).utf8)
            let general = Self.directives(text, isTargeted: false)
            #expect(general.isPrivate || !general.isValid)
            #expect(Self.directives(text, isTargeted: true).isPrivate)
        }
    }
}
