import Glibc
import Posix
import Raft
import Synchronization
import Testing
import VirtualIP
import Waiting

/// A node stalls in a planned move, and continues it when the address has another holder.
@Suite struct InterruptedMoveTests {
    private final class Host: ConnectionMigrationDelegate {
        let sent = Lock<[ConnectionMigrationMessage]>([])

        let keyring = SessionKeyring()
        var view: AddressView? { nil }
        func publicKey(of node: NodeID) -> [UInt8]? { nil }
        func reportResetFilter(failure: SystemError?) {}
        func adopt(tunnels: [MigratedTunnel]) {}
        func adopt(_ connections: [MigratedConnection]) {}
        func abandon(_ addresses: Set<IPAddress>) {}
        func send(_ message: ConnectionMigrationMessage, to nodes: [NodeID]) { sent.withLock { $0.append(message) } }
    }

    private let address = IPAddress("192.0.2.10")!
    private let holder = NodeID(2)
    private let stalled = NodeID(3)
    private let host = Host()
    private let stats = ConnectionRebuildStats()

    private func makeMigration() throws -> ConnectionMigration {
        try ConnectionMigration(
            on: "lo", host, sharing: ConnectionRebuildPublisher(), resetFilter: nil, forwarding: nil,
            moves: ConnectionMigrationStats(),
            rebuilds: stats)
    }

    private func record(_ port: UInt16) -> ConnectionRebuildRecord {
        let options = TCPConnectionImage.Options(
            maximumSegmentSize: 1460, windowScales: nil, hasSelectiveAcknowledgements: false, timestamp: nil)
        return ConnectionRebuildRecord(
            slot: UInt32(port), local: SocketAddress(ip: address, port: 80),
            peer: SocketAddress(ip: address, port: port),
            idleState: .init(options: options, sendSequence: 1, receiveSequence: 2))
    }

    @Test func lateStepsKeepTheRecordsOfTheNewHolder() throws {
        let migration = try makeMigration()
        defer { migration.stop(isUpgrade: false) }
        let offers = ConnectionMigrationOffer.split(move: 7, of: [address], [])
        let steps: [() -> Void] = [
            {
                _ = migration.exporter.perform(
                    .withdrawOffer(from: holder), on: ExportedConnections([address], move: 6))
            },
            { migration.handleMessage(.offer(offers[0]), from: stalled) },
            { migration.handleMessage(.withdrawn(move: 7), from: stalled) },
            {},
        ]
        for (count, step) in zip(UInt16(1)..., steps) {
            migration.handleMessage(.shared(ConnectionRebuildRecordBatch([record(count)]).encoded()), from: holder)
            try #require(becomesTrue { stats.snapshot(nil).known == UInt64(count) })
            step()
        }
    }

    @Test func aClientOnThisMachineIsResetInsteadOfExported() throws {
        let migration = try makeMigration()
        defer { migration.stop(isUpgrade: false) }
        let connection = try LoopbackConnection()
        let departing = DepartingConnections(addresses: [connection.address.ip], workers: 1)
        departing.add(connection.detachServer())
        let (exported, _) = migration.exporter.export(departing, move: 7, to: holder, resetsOpenConnections: false)
        #expect(exported.count == 0)
        #expect(try connection.clientReceives() == .failure(ECONNRESET))
    }

    @Test func droppedConnectionsAreReportedAndTheOfferStands() throws {
        let migration = try makeMigration()
        defer { migration.stop(isUpgrade: false) }
        let flows = [record(1).flow]
        var exported = ExportedConnections([address], move: 7)
        exported.flowsToReset = flows
        #expect(migration.exporter.perform(.abandon(offeredTo: holder), on: exported) == nil)
        let report = ConnectionRebuildRecordBatch(ConnectionRebuildRecord.all(of: flows))
        #expect(host.sent.withLock { $0 } == [.abandoned(report.encoded())])
    }
}
