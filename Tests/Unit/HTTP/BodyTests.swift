import HTTP
import Testing

@testable import GatewayTestKit

@Suite struct BodyTests {
    @Test(arguments: [
        (1, "1\r\n"), (15, "f\r\n"), (16, "10\r\n"), (262_144, "40000\r\n"), (Int.max, "7fffffffffffffff\r\n"),
    ])
    func chunkSizeIsWrittenInFrontOfItsData(count: Int, line: String) {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: ChunkFraming.maxSizeLineBytes, alignment: 1)
        defer { buffer.deallocate() }
        let start = ChunkFraming.writeSizeLine(count, endingAt: buffer.count, of: buffer)
        #expect(String(decoding: buffer[start...], as: UTF8.self) == line)
    }

    @Test func fixedLengthBodyTracksRemainingBytes() throws {
        let message = Message("hello")
        var decoder = BodyDecoder(.length(8))
        #expect(try message.decode(with: &decoder) == BodyDecodeResult(consumed: 5, data: 0..<5, isComplete: false))
        #expect(decoder.remaining == 3)
        decoder.skip(2)
        #expect(decoder.remaining == 1)
        #expect(try message.decode(with: &decoder) == BodyDecodeResult(consumed: 1, data: 0..<1, isComplete: true))
    }

    @Test func emptyBodyIsCompleteImmediately() throws {
        let message = Message("next")
        for framing in [BodyFraming.none, .length(0)] {
            var decoder = BodyDecoder(framing)
            #expect(try message.decode(with: &decoder) == BodyDecodeResult(consumed: 0, data: 0..<0, isComplete: true))
        }
    }

    @Test func bodyUntilCloseIsNeverComplete() throws {
        let message = Message("all of it")
        var decoder = BodyDecoder(.untilClose)
        #expect(try message.decode(with: &decoder) == BodyDecodeResult(consumed: 9, data: 0..<9, isComplete: false))
        #expect(decoder.remaining == nil)
    }

    @Test func finishedDecoderConsumesNothing() throws {
        var decoder = BodyDecoder(.chunked)
        #expect(try Message("0\r\n\r\nnext").decode(with: &decoder).consumed == 5)
        #expect(
            try Message("next").decode(with: &decoder) == BodyDecodeResult(consumed: 0, data: 0..<0, isComplete: true))
    }

    @Test func skippingPastEndTraps() async {
        await #expect(processExitsWith: .failure) {
            var decoder = BodyDecoder(.length(1))
            decoder.skip(2)
        }
    }

    @Test func everyErrorHasStatusReasonAndRFCSection() {
        for error in HTTPError.allCases {
            #expect((400...505).contains(error.status))
            #expect(!"\(error.reason)".isEmpty)
            #expect("\(error.rfcSection)".hasPrefix("RFC "))
        }
    }
}

extension Message {
    /// Decodes all bytes, in place.
    fileprivate func decode(with decoder: inout BodyDecoder) throws(HTTPError) -> BodyDecodeResult {
        try decoder.decode(bytes)
    }
}
