import Posix
import Raft
import Testing
import VirtualIP

@Suite struct HookCoordinatorTests {
    private static let address = IPAddress("203.0.113.10")!

    /// A leader of term 1 whose hook always succeeds, and whose leases last 40 ms.
    private struct Leader {
        var coordinator: VirtualIPHookCoordinator
        private var now = Instant.zero + .seconds(1)

        init(claimsFirst: Bool = false) {
            var limits = VirtualIPHookSettings.Limits(timeout: .seconds(5), statusInterval: .seconds(2))
            (limits.toleratesLapses, limits.claimsFirst) = (true, claimsFirst)
            coordinator = VirtualIPHookCoordinator(limits)
            coordinator.configure([address])
            _ = calls(after: 0, term: 1)
        }

        mutating func calls(after milliseconds: UInt64, term: UInt64?) -> [VirtualIPHookCall.Verb] {
            now = now + .milliseconds(milliseconds)
            let lease = term.map {
                LeaderLease(term: Term($0), validUntil: now + .milliseconds(40), claimableFrom: .zero)
            }
            var verbs: [VirtualIPHookCall.Verb] = []
            while case .run(let call)? = coordinator.turn(.init(now: now, lease: lease, wanted: [address])).commands
                .first?.action
            {
                verbs.append(call.verb)
                coordinator.handleExit(of: address, .exited(status: 0), at: now)
            }
            return verbs
        }
    }

    @Test(arguments: [(1, [.status]), (2, [.claim, .status])] as [(UInt64, [VirtualIPHookCall.Verb])])
    func aLapseReleasesNothingIfTheNodeLeadsAgain(term: UInt64, expected: [VirtualIPHookCall.Verb]) {
        var leader = Leader()
        #expect(leader.calls(after: 50, term: nil) == [])
        #expect(leader.calls(after: 100, term: term) == expected)
        #expect(leader.coordinator.held == [Self.address])
    }

    @Test func aLastingLapseAHandoverAndAFailedNeedRelease() {
        var (lapsed, handingOver, unready) = (Leader(), Leader(), Leader())
        _ = lapsed.calls(after: 50, term: nil)
        #expect(lapsed.calls(after: 2000, term: nil) == [.release])
        #expect(handingOver.calls(after: 10, term: nil) == [.release])
        unready.coordinator.withheld = [Self.address]
        #expect(unready.calls(after: 50, term: nil) == [.release])
    }

    @Test(arguments: [true, false]) func withClaimFirstAnAddressStaysAfterTheHandover(claimsFirst: Bool) {
        var leader = Leader(claimsFirst: claimsFirst)
        _ = leader.calls(after: 10, term: nil)
        #expect(leader.coordinator.held.isEmpty && leader.coordinator.stayingUntilClaimed.isEmpty != claimsFirst)
    }
}
