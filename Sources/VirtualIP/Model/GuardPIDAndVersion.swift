import Posix

/// The PID and program version of a guard process. The version may be older than the gateway's, because an upgrade does
/// not restart the guard.
package struct GuardPIDAndVersion: Codable, Equatable, Sendable {
    package static let maxVersionBytes = 64

    package var pid: Int32
    package var version: String

    package init(pid: Int32, version: String) {
        self.pid = pid
        self.version = version
    }
}

extension GuardPIDAndVersion: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            pid: try reader.read(),
            version: try reader.readString("version of the guard", limit: GuardPIDAndVersion.maxVersionBytes))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(pid)
        writer.write(version)
    }
}
