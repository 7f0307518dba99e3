import HTTP
import Model
import Posix

/// Sheds the connections and requests that `MemorySurvey` and `IdleClients` choose.
extension Worker where E: ~Copyable {
    @inline(never)
    mutating func checkOverload() {
        if overload.check(hasClients: clients.count > 0, at: now) {
            let survey: MemorySurvey = MemorySurvey(of: self, following: overload.decision)
            overload.finish(survey)
            for slot in survey.idleToClose(overload.decision, at: now) { closeIdleClient(slot, for: .idleForMemory) }
            for slot in survey.stalledToAbort(overload.decision) { abortForMemory(slot) }
        }
        engine.store.pointee.pool.isShrinking = overload.decision.stage >= .shrinking
        evictIdleConnections()
    }

    /// Makes room near the limits on client and backend connections.
    mutating func evictIdleConnections() {
        let occupancy: ClientConnectionLimiter.Occupancy = admission.occupancy
        guard occupancy != .low || connectionBudget.isScarce, overload.mayEvict(at: now) else { return }
        for slot in IdleClients.toClose(among: clients, occupancy, at: now) {
            closeIdleClient(slot, for: .idleForConnections)
        }
        for slot in connectionBudget.idleToClose(among: backendConnections, at: now) { closeIdleConnection(slot) }
    }

    private mutating func closeIdleClient(_ slot: ConnectionSlot, for reason: ShedReason) {
        overload.count(reason)
        if clients[slot].pointee.isTCP { return refuseTCPConnection(slot, .overloaded) }
        clients[slot].pointee.finishOnKill(engine.descriptor(slot))
        closeClient(slot, .graceful)
    }

    private mutating func abortForMemory(_ slot: ConnectionSlot) {
        guard clients[slot].pointee.state != .closed else { return }
        overload.countAbort()
        guard let request = request(on: clients[slot]) else { return closeClient(slot, .reset) }
        perform(request.pointee.exchange.abortForMemory(), request)
    }
}
