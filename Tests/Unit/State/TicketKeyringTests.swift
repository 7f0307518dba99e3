import Posix
import State
import TLS
import Testing

@testable import GatewayTestKit

@Suite struct TicketKeyringTests {
    private func time(_ hours: Int) -> WallTime { WallTime(millisecondsSince1970: Int64(hours) * 3_600_000) }

    private func rotated(_ state: inout ClusterState, atHour hour: Int) -> ReplicatedSessionTicketKeys.Entry {
        let entry = ReplicatedSessionTicketKeys.Entry(key: .random(), at: time(hour))
        #expect(state.apply(.rotateTicketKeys(entry)) == .applied)
        return entry
    }

    @Test func newestKeyComesFirstAndOldestIsDropped() {
        var state = ClusterState()
        let entries = [0, 8, 16, 24].map { rotated(&state, atHour: $0) }
        #expect(state.ticketKeys.entries == [entries[3], entries[2], entries[1]])
        // A key that another leader generated for the same time is ignored.
        let late = ReplicatedSessionTicketKeys.Entry(key: .random(), at: time(24))
        #expect(state.apply(.rotateTicketKeys(late)) == .unchanged)
        #expect(state.ticketKeys.entries.first == entries[3])
    }

    @Test func keyIsDueAfterItsIntervalAndWhenThereIsNone() {
        var state = ClusterState()
        #expect(state.ticketKeys.isDue(at: time(5)))
        _ = rotated(&state, atHour: 5)
        #expect(!state.ticketKeys.isDue(at: time(5)))
        #expect(!state.ticketKeys.isDue(at: time(12)))
        #expect(state.ticketKeys.isDue(at: time(13)))
        // Setting the clock back delays the next rotation.
        #expect(!state.ticketKeys.isDue(at: time(1)))
    }

    @Test func keyFromAWrongClockDoesNotStopRotation() {
        var (state, schedule, rotations) = (ClusterState(), TicketKeyRotationSchedule(), [Int]())
        _ = rotated(&state, atHour: 30 * 24)
        for hour in 0..<30 {
            let now = Instant.zero + .seconds(UInt64(hour) * 3600)
            while let date = schedule.dateOfNextKey(after: state.ticketKeys, at: now, time(hour)), rotations.count < 9 {
                #expect(state.apply(.rotateTicketKeys(.init(key: .random(), at: date))) == .applied)
                rotations.append(hour)
            }
        }
        #expect(rotations == [0, 8, 16, 24])
    }

    @Test func keysSurviveCommandsAndSnapshots() throws {
        var state = ClusterState()
        let entry = rotated(&state, atHour: 3)
        #expect(try ClusterState(decoding: state.encoded()) == state)
        let command = ClusterStateCommand.rotateTicketKeys(entry)
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        let bytes = command.encoded()
        for count in bytes.indices {
            #expect(throws: BinaryDecodingError.self) { try ClusterStateCommand(decoding: Array(bytes[..<count])) }
        }
    }

    /// Simulates two days, issues a ticket every hour, and checks how long each ticket can resume a session.
    @Test func ticketIsValidWhileItsKeyIsInKeyring() throws {
        let secrets = try TestPKI()
        let server = try secrets.server()
        let client = try secrets.client()
        var state = ClusterState()
        var sessions: [Int: TLSClientSession] = [:]
        var rotations: [Int] = []
        for hour in 0..<48 {
            if state.ticketKeys.isDue(at: time(hour)) {
                _ = rotated(&state, atHour: hour)
                rotations.append(hour)
                secrets.tickets.set(state.ticketKeys.entries.map(\.key))
            }
            let (isResumed, session) = try connect(client, server, nil)
            #expect(!isResumed)
            let ticket: TLSClientSession = try #require(session)
            sessions[hour] = ticket
            for (issued, session) in sessions where isOptimizedBuild || issued.isMultiple(of: 15) {
                let keysSince = rotations.count { $0 > issued }
                #expect(
                    try connect(client, server, session).isResumed
                        == (keysSince < ReplicatedSessionTicketKeys.Limit.keys))
            }
        }
        #expect(rotations == [0, 8, 16, 24, 32, 40])
    }

    /// Performs a TLS handshake in memory.
    private func connect(
        _ client: TLSClientContext, _ server: TLSServerContext, _ session: TLSClientSession?
    ) throws -> (isResumed: Bool, session: TLSClientSession?) {
        let (clientOutput, serverOutput) = (try SharedBIO(capacity: 1 << 16), try SharedBIO(capacity: 1 << 16))
        let clientHandle = try #require(SSLHandle(connectingTo: "127.0.0.1", as: client, on: clientOutput))
        let serverHandle = try #require(SSLHandle(serving: server, on: serverOutput))
        defer {
            clientHandle.free()
            serverHandle.free()
        }
        if let session { clientHandle.resume(session) }
        // A TLS 1.3 handshake needs only two round trips, and the second returns the session tickets.
        _ = clientHandle.continueHandshake()
        for _ in 0..<2 {
            transfer(clientOutput, serverOutput) { _ = serverHandle.continueHandshake() }
            transfer(serverOutput, clientOutput) {
                _ = clientHandle.continueHandshake()
                withUnsafeTemporaryAllocation(byteCount: 16, alignment: 1) { _ = clientHandle.read(into: $0) }
            }
        }
        return (serverHandle.isResumed, clientHandle.takeSession())
    }

    private func transfer(_ from: SharedBIO, _ to: SharedBIO, _ read: () -> Void) {
        let bytes = Array(from.output)
        from.clearOutput()
        bytes.withUnsafeBytes { bytes in
            to.setInput(bytes)
            read()
        }
    }
}
