import Posix
import Testing
import VirtualIP

private func records(_ count: Int, to address: String = "10.0.0.100") -> [ConnectionRebuildRecord] {
    (0..<count).map {
        ConnectionRebuildRecord(
            slot: UInt32($0), local: SocketAddress(ip: IPAddress(address)!, port: 80),
            peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: UInt16($0)), idleState: nil)
    }
}

@Suite struct ConnectionResetScheduleTests {
    private let start = Instant.zero + .seconds(100)

    /// Any single probe may be lost.
    @Test func clientsAreProbedRepeatedly() {
        let all = records(2)
        var schedule = ConnectionResetSchedule()
        #expect(schedule.nextDeadline == nil)
        schedule.add(all, at: start)
        #expect(schedule.nextDeadline == start)
        #expect(schedule.turn(at: start) == all)
        var now = start
        for delay in ConnectionResetSchedule.Limit.retryDelays {
            #expect(schedule.turn(at: now) == [])
            now = now + delay
            #expect(schedule.nextDeadline == now)
            #expect(schedule.turn(at: now) == all)
        }
        #expect(schedule.nextDeadline == nil && schedule.count == 0)
        #expect(now > start + .seconds(10), "a neighbour's address is asked for three times, a second apart")
    }

    /// Every client gets the full number of probes, but no turn sends very many.
    @Test func manyClientsAreProbedInBursts() {
        let count = 1000
        var schedule = ConnectionResetSchedule()
        schedule.add(records(count), at: start)
        var probeCounts = [Int](repeating: 0, count: count)
        var largestBurst = 0
        while let now = schedule.nextDeadline {
            let due = schedule.turn(at: now)
            largestBurst = max(largestBurst, due.count)
            for record in due { probeCounts[Int(record.peer.port)] += 1 }
        }
        #expect(probeCounts.allSatisfy { $0 == ConnectionResetSchedule.Limit.retryDelays.count + 1 })
        #expect(largestBurst < 2 * ConnectionResetSchedule.Limit.burstSize)
    }

    @Test func dropsConnectionsToAddressesNoLongerHeld() {
        let (first, second) = (records(1), records(1, to: "10.0.0.101"))
        var schedule = ConnectionResetSchedule()
        schedule.add(first, at: start)
        schedule.add(second, at: start)
        schedule.retain(for: [IPAddress("10.0.0.101")!])
        #expect(schedule.turn(at: start) == second)
        schedule.retain(for: [])
        #expect(schedule.nextDeadline == nil)
    }

    /// The next holder takes a connection over until it has had several probes.
    @Test func listsPendingResetsByAddress() throws {
        let (first, second) = (records(2), records(1, to: "10.0.0.101"))
        var schedule = ConnectionResetSchedule()
        schedule.add(first, at: start)
        schedule.add(second, at: start)
        for _ in 0..<ConnectionResetSchedule.Limit.probesWithoutHandover {
            let now = try #require(schedule.nextDeadline)
            #expect(schedule.pending(to: [IPAddress("10.0.0.100")!]) == first.map(\.flow))
            #expect(schedule.pending(to: [IPAddress("10.0.0.101")!]) == second.map(\.flow))
            _ = schedule.turn(at: now)
        }
        #expect(schedule.pending(to: [IPAddress("10.0.0.100")!, IPAddress("10.0.0.101")!]) == [])
        #expect(schedule.count == 3)
    }

    @Test func capacityIsBounded() {
        let limit = ConnectionResetSchedule.Limit.capacity
        var schedule = ConnectionResetSchedule()
        schedule.add(records(100), at: start)
        schedule.add(records(limit), at: start)
        #expect(schedule.count == limit)
        schedule.add(records(1, to: "10.0.0.101"), at: start)
        #expect(schedule.count <= limit)
        var last: ConnectionRebuildRecord?
        while let now = schedule.nextDeadline, last == nil {
            last = schedule.turn(at: now).first { $0.local.ip == IPAddress("10.0.0.101") }
        }
        #expect(last != nil, "who came last is asked")
    }
}
