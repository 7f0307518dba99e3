import Posix
import Raft
import Testing
import VirtualIP

@Suite struct RouteReachabilityTests {
    private let address = IPAddress("192.0.2.10")!
    private var route: LostRoute { LostRoute(address, holder: NodeID(1)) }

    @Test func onlyAnAddressThatWasReachedCanBeLost() {
        var routes = RouteReachability()
        #expect((0..<5).flatMap { _ in routes.record([(route, false)], at: .zero).lost }.isEmpty)
        _ = routes.record([(route, true)], at: .zero)
        #expect((0..<3).map { _ in routes.record([(route, false)], at: .zero).lost } == [[], [], [route]])
        #expect(routes.record([(LostRoute(address, holder: NodeID(2)), false)], at: .zero).lost.isEmpty)
    }

    @Test func aFormerHolderThatHasNeverProbedBlocksNoMove() {
        var (former, holder) = (RouteReachability(), RouteReachability())
        let report = (0..<3).map { _ in former.record([(route, false)], at: .zero) }[2]
        func isLost(_ reports: RouteReachability.Report...) -> Bool {
            !holder.unreachableAddresses(of: NodeID(1), holding: [address], reports: reports, at: .zero).isEmpty
        }
        #expect(isLost(report, .init(lost: [route])) && !isLost(report, report))
        _ = holder.record([(LostRoute(address, holder: NodeID(2)), true)], at: .zero)
        #expect(isLost(report) && !isLost(report, .init()))
    }

    @Test func allOtherNodesMustAgreeAndTheirVerdictOutlastsTheMove() {
        var routes = RouteReachability()
        func lost(_ held: [IPAddress], _ reports: [[LostRoute]], at second: UInt64) -> Int {
            routes.unreachableAddresses(
                of: NodeID(1), holding: held, reports: reports.map { .init(lost: $0) }, at: .zero + .seconds(second)
            )
            .count
        }
        #expect(lost([address], [], at: 1) == 0 && lost([address], [[route], []], at: 1) == 0)
        #expect(lost([address], [[route], [route]], at: 1) == 1)
        let elsewhere = LostRoute(address, holder: NodeID(2))
        for isReached in [true, false] { _ = routes.record([(elsewhere, isReached)], at: .zero + .seconds(40)) }
        #expect(lost([], [[], []], at: 99) == 1 && lost([], [[], []], at: 100) == 0)
    }
}
