import Admin
import Posix

/// The output of `gwnode drill --format json`.
struct FailoverDrillDocument: Encodable {
    /// A time is in milliseconds since the fault, and null if the event was not observed.
    struct Round: Encodable {
        var from: String
        @NullIfAbsent var to: String?
        @NullIfAbsent var detectionMilliseconds: Double?
        @NullIfAbsent var electionMilliseconds: Double?
        @NullIfAbsent var addressMilliseconds: Double?
        @NullIfAbsent var firstAnswerMilliseconds: Double?
        var lostRequests: Int
        /// The first listener is the one that `firstAnswerMilliseconds` and `lostRequests` describe.
        var listeners: [ListenerRound]

        init(_ result: FailoverDrillRoundResult, from: String, to: String?) {
            self.from = from
            lostRequests = result.lost
            listeners = result.listeners.map(ListenerRound.init)
            self.to = to
            detectionMilliseconds = result.detection?.milliseconds
            electionMilliseconds = result.election?.milliseconds
            addressMilliseconds = result.address?.milliseconds
            firstAnswerMilliseconds = result.firstResponse?.milliseconds
        }
    }

    struct ListenerRound: Encodable {
        var name: String
        var tls: Bool
        @NullIfAbsent var firstAnswerMilliseconds: Double?
        var lostRequests: Int
        var openConnections: DrillSurvival

        init(_ result: DrillListenerResult) {
            name = result.name
            tls = result.usesTLS
            lostRequests = result.lost
            openConnections = result.openConnections
            firstAnswerMilliseconds = result.firstResponse?.milliseconds
        }
    }

    var cluster: String
    var kind: String
    var rounds: [Round] = []
    /// Why the drill ended early, or null if every round succeeded.
    @NullIfAbsent var error: String?
}
