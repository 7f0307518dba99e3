import Posix
import VirtualIPConnections

/// Runs the scans that let connections survive a killed process or a dead machine. They need a drained engine, because
/// the input in an unprocessed completion already counts as consumed.
extension Worker where E: ~Copyable {
    mutating func storeIdleConnections() {
        guard
            let turn = storeScanner.startTurn(
                among: clients.touchedSlots, isDeparting: migration.isBlockingClients, at: now)
        else { return }
        for slot in turn.lazy.map({ ConnectionSlot($0) }) where clients.isLive(slot) {
            let client = clients[slot]
            switch storeScanner.examine(slot, client) {
            case .skip: break
            case .storeIfIdle:
                let isShared = storeScanner.storeIfIdle(slot, client, engine.descriptor(slot), isQuiet: isQuiet(slot))
                if isShared { engine.markShared(slot) }
            case .storeTunnel: storeTunnel(requests[client.pointee.request], client)
            }
        }
        storeScanner.finishTurn(at: .now())
    }

    private mutating func storeTunnel(
        _ request: UnsafeMutablePointer<Request>, _ client: UnsafeMutablePointer<ClientConnection>
    ) {
        let (slot, descriptors) = (request.pointee.client, descriptors(ofTunnel: request))
        guard storeScanner.admitsTunnel(slot, client, descriptors.client) else { return }
        guard let baseline = baseline(of: request) else {
            if canBeMeasured(request) { storeScanner.examineAgainSoon() }
            return
        }
        guard storeScanner.storeTunnel(slot, client, descriptors, origin(of: request), baseline.offsets) else { return }
        for end in [slot, request.pointee.backendConnection] { engine.markShared(end) }
    }

    mutating func publishConnections() {
        guard
            publishingScanner.startTurn(among: clients.touchedSlots, isDeparting: migration.isBlockingClients, at: now)
        else { return }
        while let slot = publishingScanner.nextSlot() {
            guard clients.isLive(slot), !clients[slot].pointee.isStream, isServed(slot) else { continue }
            let client = clients[slot]
            switch publishingScanner.examine(client) {
            case .skip: break
            case .publishIdle:
                publishingScanner.publishIdle(slot, client, engine.descriptor(slot), isQuiet: isQuiet(slot))
            case .publishBusy: publishingScanner.publishBusy(slot, client, engine.descriptor(slot))
            case .publishTunnel: publishTunnel(requests[client.pointee.request], client)
            }
        }
        publishingScanner.finishTurn(among: clients.touchedSlots, at: .now())
    }

    private mutating func publishTunnel(
        _ request: UnsafeMutablePointer<Request>, _ client: UnsafeMutablePointer<ClientConnection>
    ) {
        let descriptors = descriptors(ofTunnel: request)
        guard publishingScanner.admitsTunnel(client, descriptors.client) else { return }
        let baseline = client.pointee.tunnelMobility == .movable ? baseline(of: request) : nil
        publishingScanner.publishTunnel(
            request, client, descriptors, origin(of: request), baseline, canBeMeasured: canBeMeasured(request))
    }

    private func isQuiet(_ slot: ConnectionSlot) -> Bool { !engine.mayHaveInput(slot) && engine.unsentBytes(slot) == 0 }

    private func descriptors(ofTunnel request: UnsafeMutablePointer<Request>) -> (client: Int32, backend: Int32) {
        (engine.descriptor(request.pointee.client), engine.descriptor(request.pointee.backendConnection))
    }
}
