import Glibc

/// A request with a unique number, from which both the client and the backend derive the expected bodies.
struct NumberedRequest {
    enum Kind: String, CaseIterable {
        /// A GET with a response of a few bytes.
        case small
        /// A GET with a response of 1 MiB.
        case big
        /// A POST with a body of 256 KiB.
        case upload
        /// A GET to which the backend never responds.
        case silent
        /// A POST with a body of a few bytes.
        case order
    }

    static let uploadBytes = 256 << 10
    private static let orderBytes = 20
    private static let bigBytes = 1 << 20
    private static let pattern = (0..<bigBytes + 256).map { UInt8(truncatingIfNeeded: $0 &* 167 &+ $0 >> 8) }

    var kind: Kind
    var number: UInt32

    var path: String { "/numbered/\(kind.rawValue)/\(number)" }

    init(_ kind: Kind, _ number: UInt32) {
        self.kind = kind
        self.number = number
    }

    init?(path: Substring) {
        let parts = path.split(separator: "/")
        guard parts.count == 3, parts[0] == "numbered", let kind = Kind(rawValue: String(parts[1])),
            let number = UInt32(parts[2])
        else { return nil }
        self.init(kind, number)
    }

    private var method: String {
        switch kind {
        case .small, .big, .silent: "GET"
        case .upload, .order: "POST"
        }
    }

    /// The serialized request.
    var bytes: [UInt8] {
        let head = "\(method) \(path) HTTP/1.1\r\nHost: test\r\n"
        switch kind {
        case .small, .big, .silent: return Array((head + "\r\n").utf8)
        case .upload, .order: return Array((head + "Content-Length: \(requestBody.count)\r\n\r\n").utf8) + requestBody
        }
    }

    /// The body of a POST, or empty for a GET. A request with a body must be executed at most once.
    var requestBody: ArraySlice<UInt8> {
        switch kind {
        case .small, .big, .silent: []
        case .upload: patternSlice(Self.uploadBytes)
        case .order: patternSlice(Self.orderBytes)
        }
    }

    var responseBody: ArraySlice<UInt8> {
        switch kind {
        case .small, .upload, .order, .silent: ArraySlice(path.utf8)
        case .big: patternSlice(Self.bigBytes)
        }
    }

    static func bytesEqual(_ actual: [UInt8], _ expected: ArraySlice<UInt8>) -> Bool {
        guard actual.count == expected.count else { return false }
        return expected.withUnsafeBytes { expected in
            expected.isEmpty || memcmp(actual, expected.baseAddress!, expected.count) == 0
        }
    }

    /// Returns `count` bytes that depend on the request's number, so that few requests have the same body.
    private func patternSlice(_ count: Int) -> ArraySlice<UInt8> {
        let first = Int(number % 251)
        return Self.pattern[first..<first + count]
    }
}
