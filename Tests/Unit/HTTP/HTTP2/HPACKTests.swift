import CNGHTTP2
import HTTP
import Posix
import Testing

/// Tests HPACK (RFC 7541) against libnghttp2.
@Suite struct HPACKTests {
    struct Field: Hashable, CustomStringConvertible {
        var name: String
        var value: [UInt8]
        var description: String { "\(name): \(String(decoding: value, as: UTF8.self))" }
    }

    private static let names = [
        ":method", ":path", ":status", "accept", "accept-encoding", "cookie", "authorization", "date", "grpc-status",
        "X-Own",
        "x-request-id", String(repeating: "Long-", count: 20),
    ]
    private static let values = ["", "GET", "200", "204", "/", "gzip, deflate", "application/grpc", "a=b; c=d"]

    /// Returns random heads with a mix of repeated and unique fields.
    private static func heads(_ random: inout RandomSource) -> [[Field]] {
        (0..<200).map { _ in
            (0..<random.below(20)).map { _ in
                let name = names[Int(random.below(UInt32(names.count)))]
                if random.below(3) > 0 {
                    return Field(name: name, value: Array(values[Int(random.below(UInt32(values.count)))].utf8))
                }
                let length = random.below(20) == 0 ? 5000 : random.below(100)
                let first = random.below(2) == 0 ? 0x20 : 0
                return Field(name: name, value: (0..<length).map { _ in UInt8(first) + UInt8(random.below(90)) })
            }
        }
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>, [false, true])
    func nghttp2DecodesEncoderOutput(seed: UInt64, isCompact: Bool) throws {
        var random = RandomSource(seed: seed)
        var (encoder, fields) = (HPACKEncoder(usesHuffman: isCompact), HTTP2FieldList())
        var inflater: OpaquePointer?
        #expect(nghttp2_hd_inflate_new(&inflater) == 0)
        defer {
            nghttp2_hd_inflate_del(inflater)
            encoder.deallocate()
            fields.deallocate()
        }
        for head in Self.heads(&random) {
            if random.below(10) == 0 {
                let limit = Int(random.below(5000))
                encoder.setMaxTableSize(limit)
                nghttp2_hd_inflate_change_table_size(inflater, limit)
            }
            let block = Self.encode(head, &encoder, &fields)
            let expected = head.map { Field(name: $0.name.lowercased(), value: $0.value) }
            #expect(Self.inflate(block, inflater) == expected)
        }
    }

    private static func encode(_ head: [Field], _ encoder: inout HPACKEncoder, _ fields: inout HTTP2FieldList)
        -> [UInt8]
    {
        let text = head.flatMap { Array($0.name.utf8) + $0.value }
        return text.withUnsafeBytes { bytes in
            fields.clear()
            var start = 0
            for field in head {
                let (middle, end) = (start + field.name.utf8.count, start + field.name.utf8.count + field.value.count)
                fields.add(
                    UnsafeRawBufferPointer(rebasing: bytes[start..<middle]),
                    UnsafeRawBufferPointer(rebasing: bytes[middle..<end]))
                start = end
            }
            let buffer = UnsafeMutableRawPointer.allocate(byteCount: fields.maxEncodedSize, alignment: 1)
            defer { buffer.deallocate() }
            let count = encoder.encode(fields, to: buffer) - buffer
            #expect(count <= fields.maxEncodedSize)
            return Array(UnsafeRawBufferPointer(start: buffer, count: count))
        }
    }

    private static func inflate(_ block: [UInt8], _ inflater: OpaquePointer?) -> [Field]? {
        var fields: [Field] = []
        var position = 0
        while true {
            var (field, flags) = (nghttp2_nv(), Int32(0))
            let count = block.withUnsafeBufferPointer {
                nghttp2_hd_inflate_hd2(
                    inflater, &field, &flags, $0.baseAddress.map { $0 + position }, $0.count - position, 1)
            }
            if count < 0 { return nil }
            position += count
            if flags & Int32(NGHTTP2_HD_INFLATE_EMIT.rawValue) != 0 { fields.append(Self.field(field)) }
            if flags & Int32(NGHTTP2_HD_INFLATE_FINAL.rawValue) != 0 { break }
        }
        nghttp2_hd_inflate_end_headers(inflater)
        return fields
    }

    private static func field(_ field: nghttp2_nv) -> Field {
        Field(
            name: String(decoding: UnsafeBufferPointer(start: field.name, count: field.namelen), as: UTF8.self),
            value: Array(UnsafeBufferPointer(start: field.value, count: field.valuelen)))
    }

    /// Each block is fed in two pieces, so an incomplete field is presented to the decoder again.
    @Test(arguments: 1...8 as ClosedRange<UInt64>)
    func decodesNghttp2Output(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        var deflater: OpaquePointer?
        #expect(nghttp2_hd_deflate_new(&deflater, 4096) == 0)
        var decoder = HPACKDecoder()
        let scratch = UnsafeMutableRawPointer.allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 1)
        defer {
            nghttp2_hd_deflate_del(deflater)
            decoder.deallocate()
            scratch.deallocate()
        }
        for head in Self.heads(&random) {
            if random.below(10) == 0 { nghttp2_hd_deflate_change_table_size(deflater, Int(random.below(4097))) }
            let block = Self.deflate(head, deflater)
            let cut = Int(random.below(UInt32(block.count + 1)))
            var (fields, position) = ([Field](), 0)
            decoder.startBlock()
            for end in [cut, block.count] {
                try block.withUnsafeBytes { bytes in
                    let part = UnsafeRawBufferPointer(rebasing: bytes[..<end])
                    while let field = try decoder.next(part, at: &position, scratch) {
                        fields.append(
                            Field(name: String(decoding: field.name, as: UTF8.self), value: Array(field.value)))
                    }
                }
            }
            #expect(position == block.count)
            #expect(fields == head)
        }
    }

    private static func deflate(_ head: [Field], _ deflater: OpaquePointer?) -> [UInt8] {
        var text: [UInt8] = head.flatMap { Array($0.name.utf8) + $0.value }
        text.append(0)
        return text.withUnsafeMutableBufferPointer { text in
            var start = text.baseAddress!
            var fields = head.map { field in
                let (name, value) = (field.name.utf8.count, field.value.count)
                defer { start += name + value }
                return nghttp2_nv(name: start, value: start + name, namelen: name, valuelen: value, flags: 0)
            }
            var block = [UInt8](repeating: 0, count: nghttp2_hd_deflate_bound(deflater, fields, fields.count) + 16)
            let count = nghttp2_hd_deflate_hd(deflater, &block, block.count, &fields, fields.count)
            #expect(count >= 0)
            return Array(block.prefix(count))
        }
    }

    private static let requests = [
        ":method GET|:scheme http|:path /|:authority www.example.com",
        ":method GET|:scheme http|:path /|:authority www.example.com|cache-control no-cache",
        ":method GET|:scheme https|:path /index.html|:authority www.example.com|custom-key custom-value",
    ]
    private static let responses = [
        ":status 302|cache-control private|date Mon, 21 Oct 2013 20:13:21 GMT|location https://www.example.com",
        ":status 307|cache-control private|date Mon, 21 Oct 2013 20:13:21 GMT|location https://www.example.com",
        ":status 200|cache-control private|date Mon, 21 Oct 2013 20:13:22 GMT|location https://www.example.com"
            + "|content-encoding gzip|set-cookie foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1",
    ]

    /// Uses the examples of RFC 7541 appendices C.3, C.4 and C.6. The last one starts with a table size update to 256
    /// bytes.
    @Test(arguments: [
        (
            requests,
            [
                "828684410f7777772e6578616d706c652e636f6d", "828684be58086e6f2d6361636865",
                "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565",
            ]
        ),
        (
            requests,
            [
                "828684418cf1e3c2e5f23a6ba0ab90f4ff", "828684be5886a8eb10649cbf",
                "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
            ]
        ),
        (
            responses,
            [
                "3fe101488264025885aec3771a4b6196d07abe941054d444a8200595040b8166e082a62d1bff6e919d29ad171863c78f0b97c8e9"
                    + "ae82ae43d3", "4883640effc1c0bf",
                "88c16196d07abe941054d444a8200595040b8166e084a62d1bffc05a839bd9ab77ad94e7821dd7f2e6c7b335dfdfcd5b3960d5af"
                    + "27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007",
            ]
        ),
    ])
    func decodesRFCExamples(heads: [String], blocks: [String]) throws {
        var decoder = HPACKDecoder()
        let scratch = UnsafeMutableRawPointer.allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 1)
        defer {
            decoder.deallocate()
            scratch.deallocate()
        }
        for (head, block) in zip(heads, blocks) {
            let digits = block.compactMap(\.hexDigitValue)
            let bytes = stride(from: 0, to: digits.count, by: 2).map { (index: Int) -> UInt8 in
                let (high, low) = (digits[index], digits[index + 1])
                return UInt8(high << 4 | low)
            }
            var (lines, position) = ([String](), 0)
            decoder.startBlock()
            try bytes.withUnsafeBytes { bytes in
                while let field = try decoder.next(bytes, at: &position, scratch) {
                    lines.append(
                        [field.name, field.value].map { String(decoding: $0, as: UTF8.self) }.joined(separator: " "))
                }
            }
            #expect(lines.joined(separator: "|") == head)
        }
    }

    @Test func staticTableMatchesNghttp2() throws {
        var inflater: OpaquePointer?
        #expect(nghttp2_hd_inflate_new(&inflater) == 0)
        var decoder = HPACKDecoder()
        defer {
            nghttp2_hd_inflate_del(inflater)
            decoder.deallocate()
        }
        try withUnsafeTemporaryAllocation(byteCount: HPACKDecoder.scratchCapacity, alignment: 1) { scratch in
            for index in 1...61 {
                let expected = try #require(nghttp2_hd_inflate_get_table_entry(inflater, index)).pointee
                let field = try [0x80 | UInt8(index)].withUnsafeBytes { block in
                    var position = 0
                    return try decoder.next(block, at: &position, scratch.baseAddress!).map {
                        Field(name: String(decoding: $0.name, as: UTF8.self), value: Array($0.value))
                    }
                }
                #expect(field == Self.field(expected))
            }
        }
    }
}
