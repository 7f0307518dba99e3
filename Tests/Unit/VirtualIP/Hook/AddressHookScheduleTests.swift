import Posix
import Testing
import VirtualIP

@Suite struct AddressHookScheduleTests {
    private let first = IPAddress(v4: 0x0a00_0001)
    private let second = IPAddress(v4: 0x0a00_0002)

    private func calls(_ schedule: inout AddressHookSchedule) -> [String] {
        let due = schedule.due
        for call in due { schedule.record(call) }
        #expect(schedule.due.isEmpty)
        return due.map { $0.arguments.joined(separator: " ") }
    }

    @Test func eachAddressEndsWithItsTrueState() {
        var schedule = AddressHookSchedule()
        (schedule.configured, schedule.held) = ([first, second], [second])
        #expect(calls(&schedule) == ["held 10.0.0.2", "released 10.0.0.1"])
        (schedule.configured, schedule.held) = ([first], [])
        #expect(calls(&schedule) == ["released 10.0.0.2"])
    }

    @Test func anAddressThatWasAddedAgainIsReportedOnceMore() {
        var schedule = AddressHookSchedule()
        (schedule.configured, schedule.held) = ([first], [first])
        var entry = InterfaceAddress(first, prefixLength: 32, interface: 2, secondsLeft: 3)
        schedule.observe([entry])
        #expect(calls(&schedule) == ["held 10.0.0.1"])
        schedule.observe([entry])
        schedule.observe([])
        #expect(calls(&schedule).isEmpty)
        entry.createdAt += 1
        schedule.observe([entry])
        #expect(calls(&schedule) == ["held 10.0.0.1"])
    }

    @Test func anUpgradeKeepsTheCallForAnAddressThatWasAddedAgain() {
        var (old, new) = (AddressHookSchedule(), AddressHookSchedule())
        (old.configured, old.held) = ([first, second], [first, second])
        var entry = InterfaceAddress(first, prefixLength: 32, interface: 2, secondsLeft: 3)
        old.observe([entry])
        _ = calls(&old)
        entry.createdAt += 1
        old.observe([entry])
        (new.history, new.configured, new.held) = (old.history, old.configured, old.held)
        new.observe([entry])
        #expect(calls(&new) == ["held 10.0.0.1"])
    }

    @Test func anUpgradeReportsOnlyWhatHasChanged() {
        var (old, new) = (AddressHookSchedule(), AddressHookSchedule())
        (old.configured, old.held) = ([first, second], [first, second])
        _ = calls(&old)
        (new.history, new.configured, new.held) = (old.history, [first, second], [first])
        #expect(calls(&new) == ["released 10.0.0.2"])
    }
}
