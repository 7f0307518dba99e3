import Posix

/// A node's durable log: append-only segment files that consist of batches.
///
/// A record is durable once `append` returns. Written data is never modified. A suffix of the Raft log is truncated by
/// appending the entries that replace it, and a prefix is removed by deleting whole segments that a snapshot covers.
///
/// No method may be called after one has thrown.
package struct WriteAheadLog<D: RaftFileSystem>: ~Copyable, Sendable {
    package struct Options: Sendable {
        /// The preallocated size of each segment. A batch that exceeds it gets a larger segment.
        package var segmentBytes: Int

        package init(segmentBytes: Int = 8 << 20) { self.segmentBytes = segmentBytes }
    }

    private let disk: D
    private let directory: String
    private let incarnation: UInt64
    private let options: Options
    private var segments: [WALRecovery.Segment]
    private var file: D.File
    private var end: Int
    private var capacity: Int
    /// Whether the file of the next segment is being created in the background.
    private var isPreparingNext = false
    /// False while the log is being created, and must have no marker.
    private var isComplete: Bool = true
    private var nextSequence: UInt64
    private var hardState: HardState
    /// The first bytes of the current segment's newest batch, now and at the last `checkFiles`.
    private var lastBatch: (offset: Int, start: [UInt8])?
    private var checkedBatch: (offset: Int, start: [UInt8])?
    /// The total size of the batches written since the log was opened.
    package private(set) var bytesAppended: UInt64 = 0
    /// The offset in the newest segment at which recovery discarded a torn write, if any.
    package private(set) var tornAt: Int?

    /// Creates a new log with its first segment in an empty directory. It cannot be opened unless all of `records` are
    /// durable.
    package static func create(
        in directory: String, disk: D, incarnation: UInt64, options: Options = Options(), records: [WALRecord] = []
    ) throws(StorageError) -> WriteAheadLog {
        let first = try NewWALSegment(
            number: 1, previousEnd: 0, firstSequence: 1, hardState: HardState(), incarnation: incarnation,
            batchBytes: options.segmentBytes, directory: directory, disk: disk)
        var log = WriteAheadLog(
            disk: disk, directory: directory, incarnation: incarnation, options: options,
            segments: [WALRecovery.Segment(number: 1, highestIndex: .zero)], file: first.file, end: first.end,
            capacity: first.capacity, nextSequence: 2, hardState: HardState())
        log.isComplete = false
        try log.append(records)
        try NewestWALSegmentMarker(number: log.segments[log.segments.count - 1].number).save(in: directory, disk)
        log.isComplete = true
        return log
    }

    /// Reads an existing log and prepares it for appending. Once `syncs` is complete, everything that was read is
    /// durable, including data that a process crash left unsynced and data that a failed sync left only in the page cache.
    package static func recover(
        _ directory: String, disk: D, incarnation: UInt64, options: Options = Options(),
        into replayed: inout WALReplay, deferring syncs: inout PendingSyncs<D>
    ) throws(StorageError) -> WriteAheadLog {
        let numbers: [UInt64]
        do throws(SystemError) {
            let names = try disk.names(in: directory)
            try disk.removeTemporaries(in: directory, names: names.filter { $0 != CommitIndexFile<D>.name })
            numbers = names.compactMap(WALSegmentHeader.number(ofFile:)).sorted()
        } catch { throw .system(error) }
        let newest = try NewestWALSegmentMarker.load(from: directory, disk)
        guard let last = numbers.last, last >= newest.number else {
            let file = "\(directory)/\(WALSegmentHeader.fileName(newest.number))"
            throw .damaged(file: file, offset: 0, problem: "the newest segment of the write-ahead log is missing")
        }
        var recovery = WALRecovery(directory: directory, incarnation: incarnation)
        for number in numbers { try recovery.read(segment: number, from: disk) }
        let file: D.File
        do throws(SystemError) {
            file = try disk.open("\(directory)/\(WALSegmentHeader.fileName(last))")
            // Rewrite the log's last batch before syncing it. If an earlier sync failed, the kernel may have marked its
            // unwritten pages as clean, and another sync alone would skip them.
            try disk.write(Array(recovery.lastBatch.bytes), to: file, at: recovery.lastBatch.start)
        } catch { throw .system(error) }
        syncs.add(.file(file))
        syncs.add(.directory(directory))
        var log = WriteAheadLog(
            disk: disk, directory: directory, incarnation: incarnation, options: options,
            segments: recovery.segments, file: file, end: recovery.end, capacity: recovery.capacity,
            nextSequence: recovery.nextSequence, hardState: recovery.replay.hardState)
        replayed = recovery.replay
        if newest.number < last || recovery.isTorn { try syncs.complete(on: disk) }
        if newest.number < last { try NewestWALSegmentMarker(number: last).save(in: directory, disk) }
        if recovery.isTorn {
            log.tornAt = recovery.end
            try log.roll(reserving: 0)
        }
        return log
    }

    /// Writes `records` and returns once they are durable.
    package mutating func append(_ records: [WALRecord]) throws(StorageError) {
        var rest = records[...]
        while !rest.isEmpty {
            let batchRecords = rest.prefix(Self.batchLength(of: rest))
            try write(batchRecords)
            rest = rest.dropFirst(batchRecords.count)
        }
    }

    /// Deletes the segments that only have entries before `index`, the last index of a durable snapshot. The segment
    /// with `index` is kept, because recovery uses that entry to match the snapshot to the log.
    package mutating func compact(before index: LogIndex) throws(StorageError) {
        do throws(SystemError) {
            while segments.count > 1, segments[0].highestIndex < index {
                try disk.remove("\(directory)/\(WALSegmentHeader.fileName(segments[0].number))")
                // Sync after removing each log segment. A crash that preserved a later removal but lost an earlier one
                // would leave a gap in the log.
                try disk.syncDirectory(directory)
                segments.removeFirst()
            }
        } catch { throw .system(error) }
    }

    /// Throws if a restart would not find what has been written. Writes to a deleted file still succeed.
    mutating func checkFiles() throws(StorageError) {
        let names = segments.map { segment in WALSegmentHeader.fileName(segment.number) }
        for name in names + [NewestWALSegmentMarker.fileName, CommitIndexFile<D>.name] {
            try disk.expect("\(directory)/\(name)")
        }
        let newest = "\(directory)/\(names[names.count - 1])"
        guard disk.isSameFile(file, as: newest) else { throw .deleted(file: newest) }
        // A write after a truncation, or into an older copy, leaves a hole that hides it from a restart.
        try disk.expect(newest, range: capacity - 1..<capacity)
        for (offset, start) in [checkedBatch, lastBatch].compactMap(\.self) {
            guard try disk.expect(newest, range: offset..<offset + start.count) == start else {
                throw .deleted(file: newest)
            }
        }
        checkedBatch = lastBatch
    }

    /// Returns the number of bytes that are certain to fit into the log, or `Int.max` if space is plentiful. A batch
    /// cannot span segments, so this may be less than the free space.
    package mutating func availableBytes() -> Int {
        guard let free = disk.freeBytes(in: directory), free < Self.plentifulBytes else { return .max }
        if free > options.segmentBytes * 4 { return free / 2 }
        let next = WALSegmentHeader.fileName(segments[segments.count - 1].number + 1)
        if disk.isPrepared("\(directory)/\(next)\(temporarySuffix)") {
            return max(capacity - end, options.segmentBytes)
        }
        // Try again to preallocate the next log segment, because an earlier attempt may have failed for lack of disk
        // space.
        if end > capacity / 2, free > options.segmentBytes + Self.reservedBytes { prepareNext() }
        return capacity - end
    }

    /// The free disk space above which the log reports unlimited capacity instead of counting bytes. It is several
    /// times the amount of data that can be in flight.
    private static var plentifulBytes: Int { 128 << 20 }
    /// The disk space that is left for other files when a segment is preallocated.
    private static var reservedBytes: Int { 1 << 20 }

    private var key: UInt32 { WALBatch.key(of: incarnation) }

    /// Returns how many of the leading `records` fit into one batch, which is at least one.
    private static func batchLength(of records: ArraySlice<WALRecord>) -> Int {
        var bytes = 0
        var count = 0
        for record in records {
            bytes += record.maxEncodedSize
            if count > 0, bytes > WALBatch.maxPayloadBytes { break }
            count += 1
        }
        return count
    }

    private mutating func write(_ records: ArraySlice<WALRecord>) throws(StorageError) {
        let batch = WALBatch.encode(records, sequence: nextSequence, key: key, at: end)
        if end + batch.count > capacity {
            try roll(reserving: batch.count)
            return try write(records)
        }
        do throws(SystemError) {
            try disk.write(batch, to: file, at: end)
            try disk.sync(file)
        } catch { throw .system(error) }
        lastBatch = (end, Array(batch.prefix(32)))
        end += batch.count
        if end > capacity / 2, !isPreparingNext { prepareNext() }
        nextSequence += 1
        bytesAppended += UInt64(batch.count)
        for record in records {
            segments[segments.count - 1].highestIndex = max(
                segments[segments.count - 1].highestIndex, record.highestIndex)
            if case .hardState(let state) = record { hardState = state }
        }
    }

    /// Seals the current segment at its current end and switches to a new one with space for at least `bytes`.
    private mutating func roll(reserving bytes: Int) throws(StorageError) {
        let number = segments[segments.count - 1].number + 1
        let segment = try NewWALSegment(
            number: number, previousEnd: UInt64(end), firstSequence: nextSequence, hardState: hardState,
            incarnation: incarnation, batchBytes: max(options.segmentBytes, bytes), directory: directory, disk: disk)
        if isComplete { try NewestWALSegmentMarker(number: number).save(in: directory, disk) }
        segments.append(WALRecovery.Segment(number: number, highestIndex: .zero))
        file = segment.file
        end = segment.end
        capacity = segment.capacity
        isPreparingNext = false
        (lastBatch, checkedBatch) = (nil, nil)
        nextSequence += 1
    }

    private mutating func prepareNext() {
        isPreparingNext = true
        NewWALSegment.prepare(
            number: segments[segments.count - 1].number + 1, batchBytes: options.segmentBytes, directory: directory,
            disk: disk)
    }
}

/// A newly created, durable segment file. It contains the header and a first batch that repeats the hard state, so that
/// earlier segments can be deleted.
private struct NewWALSegment<D: RaftFileSystem> {
    let file: D.File
    let end: Int
    let capacity: Int

    /// The fixed size of a segment's header plus its first batch.
    private static var startBytes: Int {
        WALSegmentHeader.size + WALBatch.encode([.hardState(HardState())], sequence: 0, key: 0, at: 0).count
    }

    static func prepare(number: UInt64, batchBytes: Int, directory: String, disk: D) {
        let path = "\(directory)/\(WALSegmentHeader.fileName(number))\(temporarySuffix)"
        disk.prepare(path, reserving: startBytes + batchBytes)
    }

    init(
        number: UInt64, previousEnd: UInt64, firstSequence: UInt64, hardState: HardState, incarnation: UInt64,
        batchBytes: Int, directory: String, disk: D
    ) throws(StorageError) {
        let header = WALSegmentHeader(
            number: number, incarnation: incarnation, previousEnd: previousEnd, firstSequence: firstSequence)
        let first = WALBatch.encode(
            [.hardState(hardState)], sequence: firstSequence, key: WALBatch.key(of: incarnation),
            at: WALSegmentHeader.size)
        let start = header.encoded() + first
        let path = "\(directory)/\(WALSegmentHeader.fileName(number))"
        capacity = Self.startBytes + batchBytes
        end = start.count
        do throws(SystemError) {
            file = try disk.create(path + temporarySuffix, reserving: capacity)
            try disk.write(start, to: file, at: 0)
            try disk.sync(file)
            try disk.rename(path + temporarySuffix, to: path)
            try disk.syncDirectory(directory)
        } catch { throw .system(error) }
    }
}
