import HTTP
import Testing

@Suite struct WebSocketFrameScannerTests {
    /// The payload looks like Close frames, so that a wrong boundary is noticed.
    private static func frame(_ count: Int, isMasked: Bool) -> [UInt8] {
        let (marker, lengthBytes) = count < 126 ? (count, 0) : count < 65_536 ? (126, 2) : (127, 8)
        var bytes: [UInt8] = [0x82, UInt8(marker) | (isMasked ? 0x80 : 0)]
        for index in (0..<lengthBytes).reversed() { bytes.append(UInt8(truncatingIfNeeded: count >> (8 * index))) }
        return bytes + [UInt8](repeating: 0x88, count: count + (isMasked ? 4 : 0))
    }

    @Test(arguments: [0, 1, 125, 126, 65_535, 65_536], [false, true])
    func findsTheEndOfAFrameWhereverItIsSplit(count: Int, isMasked: Bool) {
        let frame = Self.frame(count, isMasked: isMasked)
        for split in 1..<min(frame.count, 20) {
            var scanner = WebSocketFrameScanner()
            (frame + frame[..<split]).withUnsafeBytes { scanner.scan($0) }
            #expect(!scanner.isBetweenFrames)
            let consumed = (Array(frame[split...]) + frame).withUnsafeBytes { scanner.scanToEndOfFrame($0) }
            #expect(consumed == frame.count - split)
            #expect(scanner.isBetweenFrames && !scanner.hasSeenClose)
            WebSocketFrameScanner.goingAway.withUnsafeBytes { scanner.scan($0) }
            #expect(scanner.isBetweenFrames && scanner.hasSeenClose)
        }
    }

    @Test func arbitraryBytesGiveTheSameResultWholeAndOneByOne() {
        var state: UInt64 = 1
        func next() -> UInt8 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return UInt8(state >> 56)
        }
        for _ in 0..<2000 {
            let bytes = (0..<next()).map { _ in next() & 0x8F | (next() < 16 ? 0x7E : 0) }
            var (whole, single) = (WebSocketFrameScanner(), WebSocketFrameScanner())
            bytes.withUnsafeBytes { whole.scan($0) }
            for byte in bytes { withUnsafeBytes(of: byte) { single.scan($0) } }
            #expect(whole.isBetweenFrames == single.isBetweenFrames && whole.hasSeenClose == single.hasSeenClose)
        }
    }
}
