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

    /// Whether the guard can hand the tunnels of a killed gateway to the next holder, which began with version 0.2.0.
    package var keepsTunnels: Bool { !version.hasPrefix("0.1.") }

    /// Whether the guard checks and restores its nftables table, which began with version 0.3.0.
    package var repairsFence: Bool { keepsTunnels && !version.hasPrefix("0.2.") }

    /// Whether the guard applies an address's interface and prefix length, which began with version 0.4.0.
    package var knowsNetworks: Bool { repairsFence && !version.hasPrefix("0.3.") }

    package var maxAddresses: Int { repairsFence ? maxVirtualAddresses : legacyMaxVirtualAddresses }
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
