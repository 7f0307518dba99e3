import Posix

public enum ProxyHeaderWriter {
    public static let maxBytes = 107

    /// Writes the PROXY header for a connection from `client` to the gateway's address `server`. `target` must hold
    /// `maxBytes`.
    ///
    /// - Returns: The number of bytes written.
    public static func write(
        _ version: ProxyHeaderVersion, client: SocketAddress, server: SocketAddress,
        into target: UnsafeMutableRawBufferPointer
    ) -> Int {
        precondition(target.count >= maxBytes, "the buffer must hold the largest PROXY header")
        var output = HeadWriter(target)
        // Both addresses must have the same family, so a mixed pair is written as IPv6 with an IPv4-mapped address.
        let isIPv4 = client.ip.isIPv4 && server.ip.isIPv4
        switch version {
        case .v1: writeV1(client, server, isIPv4, &output)
        case .v2: writeV2(client, server, isIPv4, &output)
        }
        guard let count = output.count else { preconditionFailure("the buffer holds the largest PROXY header") }
        return count
    }

    /// Returns the PROXY header for a connection that the gateway opens for itself, such as a health check.
    public static func localHeader(_ version: ProxyHeaderVersion) -> [UInt8] {
        switch version {
        case .v1: Array("PROXY UNKNOWN\r\n".utf8)
        case .v2: Array("\r\n\r\n\0\r\nQUIT\n".utf8) + [0x20, 0, 0, 0]
        }
    }

    private static func writeV1(
        _ client: SocketAddress, _ server: SocketAddress, _ isIPv4: Bool, _ output: inout HeadWriter
    ) {
        output.write(isIPv4 ? "PROXY TCP4 " : "PROXY TCP6 ")
        writeText(client.ip, isIPv4, &output)
        writeText(server.ip, isIPv4, &output)
        output.write(decimal: UInt64(client.port))
        output.write(.space)
        output.write(decimal: UInt64(server.port))
        output.write("\r\n")
    }

    private static func writeText(_ address: IPAddress, _ isIPv4: Bool, _ output: inout HeadWriter) {
        if address.isIPv4, !isIPv4 { output.write("::ffff:") }
        output.write(address)
        output.write(.space)
    }

    private static func writeV2(
        _ client: SocketAddress, _ server: SocketAddress, _ isIPv4: Bool, _ output: inout HeadWriter
    ) {
        output.write("\r\n\r\n\0\r\nQUIT\n")
        // 0x21 means version 2 with the PROXY command. The next byte selects TCP over IPv4 or over IPv6.
        output.write(0x21 as UInt8)
        output.write((isIPv4 ? 0x11 : 0x21) as UInt8)
        output.write(bigEndian: isIPv4 ? 12 : 36 as UInt16)
        writeBytes(client.ip, isIPv4, &output)
        writeBytes(server.ip, isIPv4, &output)
        output.write(bigEndian: client.port)
        output.write(bigEndian: server.port)
    }

    private static func writeBytes(_ address: IPAddress, _ isIPv4: Bool, _ output: inout HeadWriter) {
        if isIPv4 { return output.write(bigEndian: address.v4) }
        output.write(bigEndian: address.high)
        output.write(bigEndian: address.low)
    }
}

extension HeadWriter {
    fileprivate mutating func write(bigEndian value: some FixedWidthInteger) {
        withUnsafeBytes(of: value.bigEndian) { write($0) }
    }
}
