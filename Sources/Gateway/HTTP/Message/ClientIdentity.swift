import Glibc

/// The stored parts of a verified client certificate, separated by line feeds. All are empty without a certificate.
public struct ClientIdentity: @unchecked Sendable {
    private let text: UnsafeRawBufferPointer

    public init(_ text: UnsafeRawBufferPointer) { self.text = text }

    public static var none: ClientIdentity { ClientIdentity(.empty) }

    public var isEmpty: Bool { text.isEmpty }
    public var subject: UnsafeRawBufferPointer { line(0) }
    /// The certificate and its chain are in Base64, and are stored only if a route forwards them.
    public var certificate: UnsafeRawBufferPointer { line(1) }
    public var chain: UnsafeRawBufferPointer { line(2) }
    public var issuer: UnsafeRawBufferPointer { line(3) }
    /// Entries such as `DNS:example.org`, each followed by a space.
    public var alternativeNames: UnsafeRawBufferPointer { line(4) }
    /// The argument for `ClientCABundle.trusts`. It comes last, because it is binary.
    public var verifiedChain: UnsafeRawBufferPointer { rest(fromLine: 5) }

    private func line(_ number: Int) -> UnsafeRawBufferPointer { Self.firstLine(of: rest(fromLine: number)) }

    private func rest(fromLine number: Int) -> UnsafeRawBufferPointer {
        var rest = text
        for _ in 0..<number {
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(Self.firstLine(of: rest).count + 1))
        }
        return rest
    }

    private static func firstLine(of text: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let start = text.baseAddress, let end = memchr(start, Int32(UInt8.lineFeed), text.count) else {
            return text
        }
        return UnsafeRawBufferPointer(start: start, count: UnsafeRawPointer(end) - start)
    }
}
