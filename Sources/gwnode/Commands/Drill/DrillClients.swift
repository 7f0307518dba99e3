import Posix

/// The test clients of one listener in one round of a failover drill.
final class DrillClients {
    /// For how long every request must succeed before a fault is injected.
    private static let stablePeriod = Nanoseconds.milliseconds(100)

    let listener: DrillListener
    private let traffic: DrillTrafficGenerator
    private let signalHandler: DrillSignalHandler
    private var openConnections: DrillOpenConnections

    /// Waits until the listener responds, and then opens the connections that stay open.
    init(_ listener: DrillListener, connections: Int, timeout: Nanoseconds, _ signalHandler: DrillSignalHandler)
        throws(FailoverDrillError)
    {
        let traffic: DrillTrafficGenerator
        do throws(SystemError) { traffic = try DrillTrafficGenerator(listener) } catch { throw .failed("\(error)") }
        do throws(FailoverDrillError) {
            try Self.waitForResponses(of: listener, traffic, timeout: timeout, signalHandler)
            openConnections = try DrillOpenConnections(to: listener, count: connections, signalHandler)
        } catch {
            traffic.stop()
            throw error
        }
        self.listener = listener
        self.traffic = traffic
        self.signalHandler = signalHandler
    }

    func stop() { traffic.stop() }

    func removeClosedConnections() { openConnections.removeClosed() }

    /// Adds the requests that have completed to `timeline`. Returns whether the failover is over for these clients.
    func update(_ timeline: inout FailoverDrillTimeline) -> Bool {
        // The oldest pending request is read before the completed ones, so that no older one is missed in between.
        let oldestPendingStart = traffic.oldestPendingStart
        for request in traffic.takeCompleted() { timeline.record(request) }
        return timeline.isOver(at: Instant.now(), oldestPendingStart: oldestPendingStart)
    }

    func result(_ timeline: FailoverDrillTimeline) throws(FailoverDrillError) -> DrillListenerResult {
        let measured = timeline.result
        return DrillListenerResult(
            name: listener.name, usesTLS: listener.usesTLS, firstResponse: measured.firstResponse, lost: measured.lost,
            openConnections: try openConnections.check(signalHandler))
    }

    private static func waitForResponses(
        of listener: DrillListener, _ traffic: DrillTrafficGenerator, timeout: Nanoseconds,
        _ signalHandler: DrillSignalHandler
    ) throws(FailoverDrillError) {
        let deadline = Instant.now() + timeout
        var consecutiveResponses: UInt64 = 0
        while consecutiveResponses < stablePeriod.count / listener.requestInterval.count {
            for request in traffic.takeCompleted() {
                consecutiveResponses = request.succeeded ? consecutiveResponses + 1 : 0
            }
            if Instant.now() > deadline {
                let reason = traffic.lastFailure ?? "is this machine on the same network?"
                throw .failed("\(listener.url) does not respond; \(reason)")
            }
            try signalHandler.wait(milliseconds: 10)
        }
    }
}

/// The effect of one failover on the clients of one listener.
package struct DrillListenerResult: Equatable, Sendable {
    package var name: String
    package var usesTLS: Bool
    package var firstResponse: Nanoseconds?
    package var lost: Int
    package var openConnections: DrillSurvival

    package init(name: String, usesTLS: Bool, firstResponse: Nanoseconds?, lost: Int, openConnections: DrillSurvival) {
        self.name = name
        self.usesTLS = usesTLS
        self.firstResponse = firstResponse
        self.lost = lost
        self.openConnections = openConnections
    }

    var protocolName: String { usesTLS ? "HTTPS" : "HTTP" }
}
