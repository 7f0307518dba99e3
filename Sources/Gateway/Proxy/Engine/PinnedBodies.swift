import CLinux
import Glibc

/// Sends the bodies that a worker sends most often without copying them.
///
/// Such a body is written into a pipe once. For each response, tee(2) duplicates the references to its pages, and
/// splice(2) passes those to the socket. Unlike sendfile(2), this can never wait for a disk.
struct PinnedBodies: ~Copyable {
    private enum Slot {
        case free
        /// The body has been sent once. It is pinned if it is sent again before another body claims the slot.
        case candidate(id: UInt64)
        case pinned(id: UInt64, pipe: Int32, isUsed: Bool)
        /// No pipe was available, so none is asked for until the next `trim`.
        case failed
    }

    /// Shorter bodies are copied faster, and a socket rarely takes more of a longer one at once.
    static let sizes = 32 << 10...SpliceTable.pipeCapacity
    /// The number of bodies that all workers together pin. Pipes count against a quota, which splices need too.
    private static let slotsPerNode = 64

    private var slots: [Slot]
    /// The pipe through which the duplicated pages pass. It is empty between calls.
    private var transit: KernelPipe?

    init(workers: Int) { slots = Array(repeating: .free, count: max(Self.slotsPerNode / workers, 2)) }

    deinit {
        for case .pinned(_, let pipe, _) in slots { close(pipe) }
        if let transit { SpliceTable.close(transit) }
    }

    /// Returns the pipe that holds `body`, or nil if the body must be copied. The pipe stays open until `trim`.
    ///
    /// - Parameter id: A number that no other body has.
    mutating func pipe(for body: UnsafeRawBufferPointer, id: UInt64) -> Int32? {
        let index = Int(id % UInt64(slots.count))
        switch slots[index] {
        case .pinned(id, let pipe, _):
            slots[index] = .pinned(id: id, pipe: pipe, isUsed: true)
            return pipe
        case .candidate(id):
            let pipe = Self.pin(body)
            slots[index] = pipe.map { .pinned(id: id, pipe: $0, isUsed: true) } ?? .failed
            return pipe
        case .free, .candidate:
            slots[index] = .candidate(id: id)
            return nil
        case .pinned, .failed: return nil
        }
    }

    /// Writes `head` and then the `count` bytes in `pipe` to a socket that has no other output pending.
    ///
    /// - Returns: The number of bytes that the socket took. The caller sends the rest, and so learns of any error.
    mutating func send(_ head: UnsafeRawBufferPointer, _ pipe: Int32, count: Int, to socket: Int32) -> Int {
        if transit == nil { transit = SpliceTable.open() }
        guard let transit else { return 0 }
        let headSent = max(clinux_send(socket, head.baseAddress!, head.count, true), 0)
        guard headSent == head.count else { return headSent }
        let duplicated = clinux_tee(pipe, transit.writeEnd, count)
        guard duplicated > 0 else { return headSent }
        let bodySent = max(clinux_splice(transit.readEnd, socket, duplicated), 0)
        if bodySent < duplicated {
            SpliceTable.close(transit)
            self.transit = nil
        }
        return headSent + bodySent
    }

    /// Unpins the bodies that were not sent since the last call.
    mutating func trim() {
        for index in slots.indices {
            switch slots[index] {
            case .pinned(let id, let pipe, isUsed: true): slots[index] = .pinned(id: id, pipe: pipe, isUsed: false)
            case .pinned(_, let pipe, isUsed: false):
                close(pipe)
                slots[index] = .free
            case .free, .candidate, .failed: slots[index] = .free
            }
        }
    }

    private static func pin(_ body: UnsafeRawBufferPointer) -> Int32? {
        guard let pipe = SpliceTable.open(capacity: body.count) else { return nil }
        guard write(pipe.writeEnd, body.baseAddress, body.count) == body.count else {
            SpliceTable.close(pipe)
            return nil
        }
        close(pipe.writeEnd)
        return pipe.readEnd
    }
}
