import Posix
import Testing
import gwnode

@Suite struct DemoFilesTests {
    private static let directory =
        "/" + #filePath.split(separator: "/").dropLast(6).joined(separator: "/") + "/cluster-configs/three-node"

    /// Regenerate the shipped files with `gwnode demo --directory DIR`.
    @Test func shippedFilesMatchGeneratedDemoFiles() throws {
        let layout = DemoPortsAndPaths(directory: Self.directory)
        func shipped(_ name: String) throws -> String {
            String(decoding: try readFile("\(Self.directory)/\(name).json5", limit: 65_536), as: UTF8.self)
        }
        #expect(try shipped("gateway") == layout.gatewayFile)
        for node in 1...3 { #expect(try shipped("gw\(node)") == layout.nodeFile(node)) }
    }
}
