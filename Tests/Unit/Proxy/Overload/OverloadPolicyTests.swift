import Model
import Posix
import Proxy
import Testing

@Suite struct OverloadPolicyTests {
    private static let megabyte = 1_000_000
    private let uploads = WorkClass(.upload, route: 1)
    private let start = Instant.zero + .seconds(100)

    private func decide(used: Int, cache: Int? = nil, _ holdings: [WorkClass: Int] = [:]) -> OverloadDecision {
        let limits = NodeLimits(cacheBytes: cache.map { $0 * Self.megabyte }, memory: 100 * Self.megabyte)
        var policy = OverloadPolicy(MemoryBudget(limits, machineBytes: nil))
        return policy.decide(
            usedBytes: used * Self.megabyte, cachedBytes: limits.cacheBytes ?? 0,
            holdings: holdings.mapValues { $0 * Self.megabyte }, at: start)
    }

    @Test func stagesFollowInOrder() {
        #expect([59, 60, 70, 75, 80, 90].map { decide(used: $0).stage } == OverloadStage.allCases)
    }

    @Test func onlyClassesThatHoldTheMemoryAreShed() {
        let decision = decide(
            used: 85, [uploads: 50, WorkClass(.request, route: 1): 5, WorkClass(.upload, route: 2): 5])
        #expect(decision.heavyClasses == [uploads] && decision.abortShare == 0 && decision.idleShare == 0)
        #expect(decide(used: 93, [uploads: 50]).abortShare == 0.1)
        #expect(decide(used: 77, [.idle: 20]).idleShare == 0.1)
    }

    @Test func nobodyIsShedForMemoryThatClientsDoNotHold() {
        let decision = decide(used: 150, [uploads: 3, .idle: 2])
        #expect(decision.heavyClasses.isEmpty && decision.abortShare == 0 && decision.idleShare == 0)
    }

    @Test func fullCacheOfChosenSizeIsNoOverload() {
        #expect(decide(used: 85, cache: 70).stage == .normal)
        #expect(decide(used: 95, cache: 70).stage == .refusing)
    }

    @Test func refusalsEndAtOnceAndCachesGrowLater() {
        var policy = OverloadPolicy(MemoryBudget(NodeLimits(memory: 1000), machineBytes: nil))
        let stages = [(850, 0), (100, 1), (100, 5)].map { used, seconds in
            policy.decide(usedBytes: used, cachedBytes: 0, holdings: [:], at: start + .seconds(UInt64(seconds))).stage
        }
        #expect(stages == [.refusing, .shrinking, .normal])
    }

    @Test func defaultsFollowFromTheMachine() {
        let small = MemoryBudget(.standard, machineBytes: 512 << 20)
        #expect(
            [small.bytes, small.cacheBytes, small.bufferingBytes, small.fileBytes].map { $0 >> 20 } == [
                384, 96, 48, 24,
            ])
        #expect(small.limitsPerWorker(among: 2).maxCompressors == 16)
        #expect(MemoryBudget(.standard, machineBytes: 64 << 30).cacheBytes == 256 << 20)
        let chosen = MemoryBudget(NodeLimits(cacheBytes: 4 << 30), machineBytes: 8 << 30)
        #expect(chosen.bytes == 7 << 30 && chosen.shrunkCacheBytes == 4 << 30)
    }

    private func decide(tcp used: Int, _ holdings: [WorkClass: Int] = [:]) -> OverloadDecision {
        var policy = OverloadPolicy(.unlimited)
        return policy.decide(
            tcpBytes: used * Self.megabyte, limitBytes: 100 * Self.megabyte,
            holdings: holdings.mapValues { $0 * Self.megabyte }, at: start)
    }

    @Test func tcpMemoryIsASecondBudget() {
        let stages = [59, 60, 79, 80, 90].map { decide(used: 10).merging(tcp: decide(tcp: $0, [uploads: 50])).stage }
        #expect(stages == [.normal, .shrinking, .shrinking, .refusing, .aborting])
        #expect(decide(tcp: 93, [uploads: 50]).abortShare == 0.1)
    }

    @Test func nobodyIsShedForTheSocketsOfOtherPrograms() {
        #expect(decide(used: 10).merging(tcp: decide(tcp: 100, [uploads: 5])) == decide(used: 10))
    }

    @Test func theScarcerBudgetChoosesTheClasses() {
        let downloads = WorkClass(.download, route: 2)
        let tcp = decide(tcp: 85, [uploads: 50])
        let chosen = [65, 85, 95].map { decide(used: $0, [downloads: 50]).merging(tcp: tcp).heavyClasses }
        #expect(chosen == [[uploads], [uploads, downloads], [downloads]])
        #expect(decide(used: 150).merging(tcp: tcp) == tcp)
    }
}
