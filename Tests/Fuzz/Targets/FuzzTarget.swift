import Glibc
import Posix
import Raft

/// The libFuzzer entry point. Runs the target that GWNODE_FUZZ_TARGET names; see Tests/Fuzz/run-raft.
@_cdecl("LLVMFuzzerTestOneInput")
package func fuzzRaft(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    selected.run(Array(UnsafeBufferPointer(start: data, count: size)))
    return 0
}

private let selected: FuzzTarget = {
    Log.setLevel(.error)
    guard let name = getenv("GWNODE_FUZZ_TARGET"), let target = FuzzTarget(rawValue: String(cString: name)) else {
        fatalError("set GWNODE_FUZZ_TARGET to one of: \(FuzzTarget.allCases.map(\.rawValue))")
    }
    return target
}()

/// The decoders of what nodes exchange and store. No input may make them trap, hang or allocate disproportionate memory.
package enum FuzzTarget: String, CaseIterable, Sendable {
    /// The byte stream between two nodes, and the body of a single frame.
    case frames
    /// A segment of the write-ahead log, and the records of a batch.
    case log
    /// A snapshot file.
    case snapshot
    /// Connections and tunnels in a move or an upgrade, in records and in a guard's list.
    case migration
    /// The records of a dead machine's tunnels, and then the segments with which their ends answer probes.
    case tunnels

    package func run(_ input: [UInt8]) {
        switch self {
        case .frames: Self.runFrames(input)
        case .log: Self.runLog(input)
        case .snapshot: Self.runSnapshot(input)
        case .migration: Self.runMigration(input)
        case .tunnels: Self.runTunnels(input)
        }
    }

    private static func runFrames(_ input: [UInt8]) {
        var parser = PeerFrameParser()
        for start in stride(from: 0, to: input.count, by: 7) {
            parser.append(input[start..<min(start + 7, input.count)])
            while let body = try? parser.next() { _ = try? PeerFrameBody.decode(body) }
        }
        // Mutations rarely preserve a checksum, so decoding the input as a bare frame body reaches more code.
        guard let body = try? PeerFrameBody.decode(input) else { return }
        let frame = body.encoded()
        precondition((try? PeerFrameBody.decode(Array(frame[8...]))) == body, "what was decoded is encoded as itself")
    }

    private static func runLog(_ input: [UInt8]) {
        let newest = Array("gwnode log 1\nsegment 1\n".utf8)
        let checksumLine = Array("checksum \(String(Checksum.of(newest), radix: 16))\n".utf8)
        let disk = ReadOnlyMemoryDisk(files: [
            "/wal/00000000000000000001.wal": input, "/wal/newest": newest + checksumLine,
        ])
        var replay = WALReplay()
        _ = try? WriteAheadLog.recover("/wal", disk: disk, incarnation: 1, into: &replay)
        var reader = BinaryReader(input)
        while let record = try? reader.readLogRecord() {
            if (try? replay.add(record)) == nil { return }
        }
    }

    private static func runSnapshot(_ input: [UInt8]) {
        let path = "/snapshots/00000000000000000001.snapshot"
        let store = SnapshotStore(
            disk: ReadOnlyMemoryDisk(files: [path: input]), directory: "/snapshots", incarnation: 1)
        _ = try? store.load()
        var reader = BinaryReader(input)
        _ = try? reader.readMembership()
    }
}
