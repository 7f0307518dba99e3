/// Builds the ClientHello of a TLS client.
enum TestClientHello {
    /// Returns the handshake message, without records.
    ///
    /// - Parameter padding: The length of a padding extension, which comes before the names.
    static func message(names: [String], padding: Int = 0) -> [UInt8] {
        var extensions: [UInt8] = [0, 21] + vector([UInt8](repeating: 0, count: padding), lengthBytes: 2)
        for name in names {
            let entry: [UInt8] = [0] + vector(Array(name.utf8), lengthBytes: 2)
            extensions += [0, 0] + vector(vector(entry, lengthBytes: 2), lengthBytes: 2)
        }
        var body: [UInt8] = [3, 3] + [UInt8](repeating: 7, count: 32)
        body += vector([1, 2, 3], lengthBytes: 1)
        body += vector([0x13, 1], lengthBytes: 2)
        body += vector([0], lengthBytes: 1)
        body += vector(extensions, lengthBytes: 2)
        return [1] + vector(body, lengthBytes: 3)
    }

    static func records(_ message: [UInt8], of size: Int = 1 << 14) -> [UInt8] {
        stride(from: 0, to: message.count, by: size).flatMap { start -> [UInt8] in
            [22, 3, 1] + vector(Array(message[start...].prefix(size)), lengthBytes: 2)
        }
    }

    static func bytes(_ name: String?, padding: Int = 0) -> [UInt8] {
        records(message(names: name.map { [$0] } ?? [], padding: padding))
    }

    private static func vector(_ content: [UInt8], lengthBytes: Int) -> [UInt8] {
        (0..<lengthBytes).reversed().map { UInt8(truncatingIfNeeded: content.count >> (8 * $0)) } + content
    }
}
