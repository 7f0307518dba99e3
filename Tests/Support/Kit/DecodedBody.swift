import CCompression

/// Decompresses a body as a client would, as far as the bytes received so far allow.
enum DecodedBody {
    /// Returns nil if the bytes are not valid in the given content coding.
    static func decode(_ bytes: [UInt8], _ coding: String?) -> [UInt8]? {
        switch coding {
        case "gzip": decodeGzip(bytes)
        case "br": decodeBrotli(bytes)
        case "zstd": decodeZstandard(bytes)
        case nil: bytes
        case _: nil
        }
    }

    private static func decodeGzip(_ bytes: [UInt8]) -> [UInt8]? {
        var input = bytes
        var result: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        return input.withUnsafeMutableBufferPointer { input in
            buffer.withUnsafeMutableBufferPointer { buffer in
                var stream = z_stream()
                inflateInit2_(&stream, 15 + 16, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
                defer { inflateEnd(&stream) }
                stream.next_in = input.baseAddress
                stream.avail_in = UInt32(input.count)
                repeat {
                    stream.next_out = buffer.baseAddress
                    stream.avail_out = UInt32(buffer.count)
                    let code = inflate(&stream, Z_SYNC_FLUSH)
                    guard [Z_OK, Z_STREAM_END, Z_BUF_ERROR].contains(code) else { return nil }
                    result += buffer[..<(buffer.count - Int(stream.avail_out))]
                } while stream.avail_out == 0
                return result
            }
        }
    }

    private static func decodeBrotli(_ bytes: [UInt8]) -> [UInt8]? {
        var result: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        let state = BrotliDecoderCreateInstance(nil, nil, nil)
        defer { BrotliDecoderDestroyInstance(state) }
        return bytes.withUnsafeBufferPointer { bytes in
            buffer.withUnsafeMutableBufferPointer { buffer in
                var (availableIn, nextIn) = (bytes.count, bytes.baseAddress)
                while true {
                    var (availableOut, nextOut) = (buffer.count, buffer.baseAddress)
                    let outcome = BrotliDecoderDecompressStream(
                        state, &availableIn, &nextIn, &availableOut, &nextOut, nil)
                    result += buffer[..<(buffer.count - availableOut)]
                    if outcome == BROTLI_DECODER_RESULT_ERROR { return nil }
                    if outcome != BROTLI_DECODER_RESULT_NEEDS_MORE_OUTPUT { return result }
                }
            }
        }
    }

    private static func decodeZstandard(_ bytes: [UInt8]) -> [UInt8]? {
        var result: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        let context = ZSTD_createDCtx()
        defer { ZSTD_freeDCtx(context) }
        return bytes.withUnsafeBytes { bytes in
            buffer.withUnsafeMutableBytes { buffer in
                var source = ZSTD_inBuffer(src: bytes.baseAddress, size: bytes.count, pos: 0)
                var target = ZSTD_outBuffer()
                repeat {
                    target = ZSTD_outBuffer(dst: buffer.baseAddress, size: buffer.count, pos: 0)
                    guard ZSTD_isError(ZSTD_decompressStream(context, &target, &source)) == 0 else { return nil }
                    result += buffer[..<target.pos]
                } while source.pos < source.size || target.pos == target.size
                return result
            }
        }
    }
}
