import HTTP
import Model
import Posix

/// The addresses and file paths of the demo's three nodes and three sample backends. All ports are offsets from a base
/// port.
package struct DemoPortsAndPaths {
    static let nodeCount = 3
    static let backendCount = 3
    package static let defaultBasePort: UInt16 = 8080
    /// The valid base ports. The highest port that the demo uses is the base port plus 33.
    static let basePorts: ClosedRange<UInt16> = 1024...65_502

    let directory: String
    let basePort: UInt16

    package init(directory: String, basePort: UInt16 = DemoPortsAndPaths.defaultBasePort) {
        self.directory = directory
        self.basePort = basePort
    }

    var virtualAddress: SocketAddress { SocketAddress(ip: IPAddress("127.0.0.100")!, port: basePort) }
    func proxy(_ node: Int) -> SocketAddress { loopback(node) }
    func admin(_ node: Int) -> SocketAddress { loopback(10 + node) }
    func raft(_ node: Int) -> SocketAddress { loopback(20 + node) }
    func backend(_ number: Int) -> SocketAddress { loopback(30 + number) }
    func configuration(_ node: Int) -> String { "\(directory)/gw\(node).json5" }
    func log(_ node: Int) -> String { "\(directory)/gw\(node).log" }

    var admins: [SocketAddress] { (1...DemoPortsAndPaths.nodeCount).map(admin) }
    var client: ClusterAdminClient { ClusterAdminClient(addresses: admins.map { .tcp(HostPort($0)) }) }

    private func loopback(_ offset: Int) -> SocketAddress {
        SocketAddress(ip: IPAddress("127.0.0.1")!, port: basePort + UInt16(offset))
    }

    /// Every address that the demo's processes will listen on.
    var addresses: [SocketAddress] {
        [virtualAddress] + (1...DemoPortsAndPaths.nodeCount).flatMap { [proxy($0), admin($0), raft($0)] }
            + (1...DemoPortsAndPaths.backendCount).map(backend)
    }

    /// Tries to bind each of the demo's addresses. Returns the first error, or nil if all are free.
    static func occupiedAddress(basePort: UInt16) -> SystemError? {
        for address in DemoPortsAndPaths(directory: "", basePort: basePort).addresses {
            do throws(SystemError) { _ = try Socket.listen(on: address) } catch { return error }
        }
        return nil
    }

    /// Writes the demo's configuration files. Files of an earlier demo in the same directory are overwritten, but its
    /// data is kept.
    func writeFiles() throws(DemoError) {
        do throws(SystemError) {
            try makeDirectories(directory)
            try replaceFile("\(directory)/gateway.json5", with: Array(gatewayFile.utf8), mode: 0o644)
            for node in 1...Self.nodeCount {
                try replaceFile(configuration(node), with: Array(nodeFile(node).utf8), mode: 0o644)
            }
        } catch {
            throw DemoError("\(error); \(error.hint)")
        }
    }
}

struct DemoError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
