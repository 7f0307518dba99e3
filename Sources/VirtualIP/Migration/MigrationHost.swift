import Posix
import Raft

/// What migration needs of the node around it. Called on any thread.
package protocol MigrationHost: Sendable {
    /// Nil until consensus has made its first turn.
    var view: MigrationView? { get }

    func send(_ note: MigrationNote, to nodes: [NodeID])

    /// The workers go on with these.
    func takeIn(_ connections: [ArrivingConnection])

    /// The workers drop their connections to `addresses`, without a word to the clients.
    func abandon(_ addresses: Set<IPAddress>)
}

/// The cluster as this node sees it.
package struct MigrationView: Sendable {
    package typealias Report = (heldAddresses: [IPAddress], at: Instant)

    var raft: Status
    var loans: Loans
    /// The peers with an open connection.
    var connected: [NodeID]
    var heldAddresses: [IPAddress]
    /// What other nodes said last of themselves.
    var reports: [NodeID: Report]

    package init(
        raft: Status, loans: Loans, connected: [NodeID], heldAddresses: [IPAddress], reports: [NodeID: Report]
    ) {
        self.raft = raft
        self.loans = loans
        self.connected = connected
        self.heldAddresses = heldAddresses
        self.reports = reports
    }
}
