import HTTP
import Posix
import Proxy
import Testing

@Suite struct FileTargetTests {
    /// The input is not normalized first, so that the guarantee does not depend on the parser.
    @Test func noPathNamesAHiddenFileOrLeavesItsSegments() {
        let pieces = [
            "/", "/", "a", ".", "..", "%2e", "%2F", "%5c", "%00", "%0A", "%", "%4", "%25", ".well-known", "ü",
        ]
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: FileTarget.maxBytes, alignment: 1)
        defer { buffer.deallocate() }
        var (random, accepted) = (RandomSource(seed: 46), 0)
        for _ in 0..<20_000 {
            let text = "/" + (0..<random.below(7)).map { _ in pieces.randomElement(using: &random)! }.joined()
            let target = Array(text.utf8).withUnsafeBytes { FileTarget($0, after: 0, into: buffer) }
            guard case .path(let path) = target else { continue }
            accepted += 1
            let names = path.split(separator: .slash).map { String(decoding: $0, as: UTF8.self) }
            #expect(names.count == text.utf8.split(separator: .slash).count, "\(text)")
            #expect(names.allSatisfy { $0.utf8.first != .period || $0 == ".well-known" }, "\(text)")
            #expect(path.first != .slash && path.allSatisfy { $0 >= .space && $0 != .backslash }, "\(text)")
        }
        #expect(accepted > 2000)
    }
}
