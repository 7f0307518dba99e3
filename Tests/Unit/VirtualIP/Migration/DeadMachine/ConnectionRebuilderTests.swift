import Posix
import Raft
import Synchronization
import Testing
import VirtualIP
import Waiting

@Suite struct ConnectionRebuilderTests {
    /// Stalls the rebuild thread when it sends a message, as a busy machine might.
    private final class StallingHost: ConnectionMigrationDelegate {
        let abandoned = Lock<[Set<IPAddress>]>([])
        let isStalled = Atomic(false)
        let mayContinue = Atomic(false)

        let keyring = SessionKeyring()
        var view: AddressView? { nil }
        func publicKey(of node: NodeID) -> [UInt8]? { nil }
        func reportResetFilter(failure: SystemError?) {}
        func adopt(tunnels: [MigratedTunnel]) {}
        func adopt(_ connections: [MigratedConnection]) {}
        func abandon(_ addresses: Set<IPAddress>) { abandoned.withLock { $0.append(addresses) } }

        func send(_ message: ConnectionMigrationMessage, to nodes: [NodeID]) {
            isStalled.store(true, ordering: .relaxed)
            _ = becomesTrue { mayContinue.load(ordering: .relaxed) }
        }
    }

    @Test func connectionsOfAReturnedAddressAreKeptWhenTheThreadLags() throws {
        let (lost, returning, peer) = (IPAddress("127.0.0.71")!, IPAddress("127.0.0.72")!, NodeID(2))
        let listener = try Socket.listen(on: SocketAddress(ip: lost, port: 0))
        let client = try Socket.startConnecting(to: #require(Socket.localAddress(of: listener.raw)))
        try #require(becomesTrue { !SocketDiagnostics.knownFlows(to: [lost]).isEmpty })
        let host = StallingHost()
        let rebuilder = try ConnectionRebuilder(host, resetFilter: nil, stats: ConnectionRebuildStats())
        rebuilder.turn(held: [lost, returning], isLeaderless: false)
        rebuilder.turn(held: [], isLeaderless: false)
        rebuilder.handleSharedRecords(records(to: lost), by: peer)
        #expect(becomesTrue { host.isStalled.load(ordering: .relaxed) })

        rebuilder.handleSharedRecords(records(to: returning), by: peer)
        for offer in ConnectionMigrationOffer.split(move: 1, of: [returning], [], toReset: []) {
            rebuilder.handleOffer(offer, by: peer)
        }
        rebuilder.turn(held: [returning], isLeaderless: false)
        host.mayContinue.store(true, ordering: .relaxed)
        rebuilder.stop()
        #expect(host.abandoned.withLock { $0 } == [[lost]])
        _ = consume client
        _ = consume listener
    }

    @Test func takeoverEvidenceIsOneRebuildableRecordOfEachAddress() {
        let options = TCPConnectionImage.Options(
            maximumSegmentSize: 1460, windowScales: nil, hasSelectiveAcknowledgements: false, timestamp: nil)
        let records = [(1, false), (1, true), (1, true), (2, false), (3, true)].enumerated().map { port, kind in
            ConnectionRebuildRecord(
                slot: 0, local: SocketAddress(ip: IPAddress(v4: UInt32(kind.0)), port: 80),
                peer: SocketAddress(ip: IPAddress(v4: 9), port: UInt16(port)),
                idleState: kind.1 ? .init(options: options, sendSequence: 1, receiveSequence: 2) : nil)
        }
        let evidence = ConnectionRebuildRecord.takeoverEvidence(records)
        #expect(evidence.map(\.flow) == [records[1].flow, records[4].flow])
        #expect(evidence.map(\.slot) == [.max, .max - 1], "the slots of workers must stay free")
    }

    private func records(to address: IPAddress) -> [UInt8] {
        let record = ConnectionRebuildRecord(
            slot: 1, local: SocketAddress(ip: address, port: 80), peer: SocketAddress(ip: address, port: 50_000),
            idleState: nil)
        return ConnectionRebuildRecordBatch([record]).encoded()
    }
}
