import Model

extension EpollEngine {
    package mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        flushSends(target)
        let (from, to) = (channels + Int(source.index), channels + Int(target.index))
        precondition(from.pointee.unread.isEmpty, "unread bytes must be consumed before a splice")
        guard to.pointee.outbox.isEmpty,
            splices.start(from: source.index, to: target.index, count: count, channels)
        else { return false }
        enqueue(source.index, from)
        return true
    }

    package mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot) {
        receive(source, limit: ReceiveBufferLayout.capacity)
        channels[Int(source.index)].flags.insert(.relays)
        channels[Int(source.index)].relayTarget = target.index
    }

    package func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 {
        splices.remaining(from: source.index, channels)
    }

    package func isSpliceBlockedOnTarget(_ source: ConnectionSlot) -> Bool {
        splices.isBlockedOnTarget(channels[Int(source.index)])
    }

    mutating func advanceSplice(_ id: Int) -> IOCompletion? {
        let source = splices[id].source
        switch splices.advance(id, channels) {
        case .ended(let completion): return completion
        case .yielded: enqueue(source, channels + Int(source))
        case .blocked: break
        }
        return nil
    }
}
