import Admin
import Model
import Posix
import State
import Testing
import gwnode

@Suite struct ImpactWarningsTests {
    private func harms(_ change: ProposedChange) -> [String] { ChangeReview(of: change, at: .now()).harms }

    private func harms(disabling address: String, of upstream: String, _ status: StatusDocument) -> [String] {
        harms(.backendMode([BackendKey(upstream: upstream, address: BackendAddress(address)!)], .disabled, status))
    }

    @Test func aDrainCountsDeadAndDrainedVotersAsGone() throws {
        var status = try SampleStatus.healthy()
        #expect(harms(.drain(status.nodes[1], status)) == [])
        status.nodes[2].drained = true
        #expect(harms(.drain(status.nodes[1], status)) == ["switching gw2 off would end the quorum: gw3 is drained"])
        (status.nodes[2].drained, status.nodes[2].alive) = (false, false)
        #expect(harms(.drain(status.nodes[1], status)) == ["switching gw2 off would end the quorum: gw3 is down"])
        #expect(harms(.drain(status.nodes[2], status)) == [])
    }

    @Test func onlyWhatEndsTheQuorumOrTheServiceIsADanger() throws {
        func isDanger(_ change: ProposedChange) -> Bool { !ChangeReview(of: change, at: .now()).dangers.isEmpty }
        var status = try SampleStatus.healthy()
        #expect(!isDanger(.memberRemoval(status.nodes[1], status)))
        status.nodes[2].alive = false
        #expect(isDanger(.memberRemoval(status.nodes[1], status)) && isDanger(.drain(status.nodes[1], status)))
        #expect(!isDanger(.memberRemoval(status.nodes[2], status)))
        status.nodes[1].drained = true
        #expect(!isDanger(.drain(status.nodes[1], status)))

        let first = BackendKey(upstream: "app", address: BackendAddress(status.upstreams[0].backends[0].address)!)
        status.upstreams[0].backends[1].mode = "disabled"
        #expect(isDanger(.backendMode([first], .draining, status)))
        status.upstreams[0].dispensable = true
        #expect(!isDanger(.backendMode([first], .draining, status)))
    }

    @Test func warnsOnlyAboutLastUsableBackend() throws {
        var status = try SampleStatus.healthy()
        let (first, second) = (status.upstreams[0].backends[0].address, status.upstreams[0].backends[1].address)
        #expect(harms(disabling: first, of: "app", status) == [])
        status.upstreams[0].backends[1].mode = "disabled"
        #expect(
            harms(disabling: first, of: "app", status)
                == ["app has no other active backend: its clients will get 503"])
        #expect(harms(disabling: first, of: "other", status) == [])
        #expect(
            harms(disabling: second, of: "app", status) == [], "it takes none anyway")
    }

    @Test func warnsWhenRemovingVoterLeavesNoFaultTolerance() throws {
        var status = try SampleStatus.healthy()
        #expect(
            harms(.memberRemoval(status.nodes[2], status)).first?.hasPrefix(
                "2 voters remain (gw1, gw2)")
                == true)
        var fourth = status.nodes[2]
        fourth.id = 4
        fourth.name = "gw4"
        status.nodes.append(fourth)
        #expect(harms(.memberRemoval(status.nodes[2], status)) == [])
        status.nodes[3].alive = false
        #expect(harms(.memberRemoval(status.nodes[2], status)).count == 1)
        fourth.member = .learner
        #expect(harms(.memberRemoval(fourth, status)) == [])
    }
}
