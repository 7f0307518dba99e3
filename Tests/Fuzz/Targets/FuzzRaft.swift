import Posix
import Raft

/// Fuzzes the byte stream between two nodes, and the body of a single frame.
func fuzzFrames(_ input: [UInt8]) {
    var parser = PeerFrameParser()
    for start in stride(from: 0, to: input.count, by: 7) {
        parser.append(input[start..<min(start + 7, input.count)])
        while let body = try? parser.next() { _ = try? PeerFrameBody.decode(body) }
    }
    if let message = try? LogComparisonMessage(input) {
        precondition((try? LogComparisonMessage(message.encoded())) == message, "a comparison is encoded as itself")
    }
    // Mutations rarely preserve a checksum, so decoding the input as a bare frame body reaches more code.
    guard let body = try? PeerFrameBody.decode(input) else { return }
    let frame = body.encoded()
    precondition((try? PeerFrameBody.decode(Array(frame[8...]))) == body, "what was decoded is encoded as itself")
}

/// Fuzzes a segment of the write-ahead log, and the records of a batch.
func fuzzLog(_ input: [UInt8]) {
    let newest = Array("gwnode log 1\nsegment 1\n".utf8)
    let checksumLine = Array("checksum \(String(Checksum.of(newest), radix: 16))\n".utf8)
    let disk = ReadOnlyMemoryDisk(files: [
        "/wal/00000000000000000001.wal": input, "/wal/newest": newest + checksumLine,
    ])
    var replay = WALReplay()
    var syncs = PendingSyncs<ReadOnlyMemoryDisk>()
    _ = try? WriteAheadLog.recover("/wal", disk: disk, incarnation: 1, into: &replay, deferring: &syncs)
    var reader = BinaryReader(input)
    while let record = try? reader.readLogRecord() {
        if (try? replay.add(record)) == nil { return }
    }
}

/// Fuzzes a snapshot file.
func fuzzSnapshot(_ input: [UInt8]) {
    let path = "/snapshots/00000000000000000001.snapshot"
    let store = SnapshotStore(
        disk: ReadOnlyMemoryDisk(files: [path: input]), directory: "/snapshots", incarnation: 1)
    var syncs = PendingSyncs<ReadOnlyMemoryDisk>()
    _ = try? store.load(deferring: &syncs)
    var reader = BinaryReader(input)
    _ = try? reader.readMembership()
}
