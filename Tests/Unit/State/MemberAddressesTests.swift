import Configuration
import Model
import Posix
import Raft
import State
import Testing

@Suite struct MemberAddressesTests {
    private func node(provider: String) throws -> NodeConfiguration {
        let text = """
            { cluster: "c", node: { id: 1, name: "gw1" }, dataDirectory: "d", virtualAddress: \(provider),
              peers: [{ id: 1, name: "gw1", raft: "10.0.0.1:8101", admin: "10.0.0.1:8091" },
                      { id: 2, name: "gw2", raft: "[fd00::2]:8101", admin: "10.0.0.2:8091" },
                      { id: 3, name: "gw3", raft: "gw3:8101", admin: "gw3:8091" }] }
            """
        return try NodeConfiguration.read(Array(text.utf8), file: "n")
    }

    private func conflicts(_ node: NodeConfiguration, _ addresses: String...) -> [String] {
        let noMembers = Membership(voters: [])
        let members = MemberDirectory(node: node, state: ClusterState(), membership: noMembers, committed: noMembers)
        return node.conflicts(withVirtual: addresses.map { IPAddress($0)! }, members: members)
    }

    @Test func nodeAddressCannotBeVirtualAddress() throws {
        let node = try node(provider: "{ provider: 'netlink', interface: 'eth0' }")
        #expect(conflicts(node, "10.0.0.100", "fd00::100") == [])
        let found = conflicts(node, "10.0.0.2", "10.0.0.100", "fd00::2")
        #expect(found.count == 2 && found[0].contains("10.0.0.2 is the own address of gw2"))
    }

    /// With the provider `none`, addresses never move, so no node can lose its own.
    @Test func anyAddressIsAllowedWithoutProvider() throws {
        #expect(conflicts(try node(provider: "{ provider: 'none' }"), "10.0.0.2") == [])
    }

    @Test func newMemberCannotUseVirtualAddress() throws {
        let node = try node(provider: "{ provider: 'netlink', interface: 'eth0' }")
        let virtual = [IPAddress("10.0.0.100")!]
        func conflict(_ raft: String, _ admin: String) -> String? {
            let record = MemberRecord(id: NodeID(4), name: "gw4", raft: raft, admin: admin, version: "")
            return node.conflict(withMember: record, virtual: virtual)
        }
        #expect(conflict("10.0.0.4:8101", "10.0.0.4:8091") == nil)
        #expect(conflict("gw4:8101", "10.0.0.100:8091")?.hasPrefix("10.0.0.100 is a virtual address") == true)
    }
}
