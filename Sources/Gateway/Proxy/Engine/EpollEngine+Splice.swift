extension EpollEngine {
    package mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        settle(target)
        let (from, to) = (channels + Int(source.index), channels + Int(target.index))
        precondition(from.pointee.unread.isEmpty, "unread bytes must be consumed before a splice")
        guard to.pointee.outbox.isEmpty,
            splices.begin(from: source.index, to: target.index, count: count, channels)
        else { return false }
        enqueue(source.index, from)
        return true
    }

    package func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 { splices.remaining(from: channels[Int(source.index)]) }

    package func isSpliceHeldUp(_ source: ConnectionSlot) -> Bool { splices.isHeldUp(channels[Int(source.index)]) }

    mutating func move(_ number: Int) -> EngineCompletion? {
        let source = splices[number].source
        switch splices.advance(number, channels) {
        case .ended(let completion): return completion
        case .moving: enqueue(source, channels + Int(source))
        case .waiting: break
        }
        return nil
    }
}
