/// Prefetches what a response will touch. Other requests and TLS handshakes have evicted it while the backend worked.
@inline(__always)
func prefetchForResponse(
    _ request: UnsafeMutablePointer<Request>, _ clients: borrowing Slab<ClientConnection, ConnectionSlot>,
    _ statistics: RequestStatistics
) {
    prefetch(whole: request)
    if clients.isLive(request.pointee.client) { prefetch(whole: clients[request.pointee.client]) }
    prefetch(request.pointee.logEntry, cacheLines: 6)
    guard let plan = request.pointee.plan else { return }
    prefetch(plan, cacheLines: 4)
    prefetch(plan.pointee.limits)
    statistics.prefetchCounters(of: plan)
}
