import Admin
import State
import Testing
import gwnode

@Suite struct ImpactWarningsTests {
    @Test func warnsOnlyAboutLastUsableBackend() throws {
        var status = try SampleStatus.healthy()
        let (first, second) = (status.upstreams[0].backends[0].address, status.upstreams[0].backends[1].address)
        #expect(ClientDisruptionWarnings.removingBackend(first, from: ["app"], in: status) == [])
        status.upstreams[0].backends[1].mode = "disabled"
        #expect(
            ClientDisruptionWarnings.removingBackend(first, from: ["app"], in: status)
                == ["app has no other active backend: its clients will get 503"])
        #expect(ClientDisruptionWarnings.removingBackend(first, from: ["other"], in: status) == [])
        #expect(
            ClientDisruptionWarnings.removingBackend(second, from: ["app"], in: status) == [], "it takes none anyway")
    }

    @Test func warnsWhenRemovingVoterLeavesNoFaultTolerance() throws {
        var status = try SampleStatus.healthy()
        #expect(
            ClientDisruptionWarnings.removingMember(status.nodes[2], from: status).first?.hasPrefix(
                "2 voters remain (gw1, gw2)")
                == true)
        var fourth = status.nodes[2]
        fourth.id = 4
        fourth.name = "gw4"
        status.nodes.append(fourth)
        #expect(ClientDisruptionWarnings.removingMember(status.nodes[2], from: status) == [])
        status.nodes[3].alive = false
        #expect(ClientDisruptionWarnings.removingMember(status.nodes[2], from: status).count == 1)
        fourth.member = .learner
        #expect(ClientDisruptionWarnings.removingMember(fourth, from: status) == [])
    }
}
