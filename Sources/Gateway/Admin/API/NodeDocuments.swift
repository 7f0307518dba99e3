/// The answer of `GET /v1/node`.
package struct NodeDocument: Codable, Sendable {
    package var id: UInt64
    package var name: String
    package var cluster: String
    package var pid: Int32
    package var version: String
    package var startedAt: String

    package init(id: UInt64, name: String, cluster: String, pid: Int32, version: String, startedAt: String) {
        self.id = id
        self.name = name
        self.cluster = cluster
        self.pid = pid
        self.version = version
        self.startedAt = startedAt
    }
}

/// The answer of `POST /v1/node/upgrade`.
package struct UpgradeDocument: Codable, Sendable {
    /// The version that ran before.
    package var from: String
    /// The version that runs now.
    package var to: String
    /// Of the process that has taken over.
    package var pid: Int32
    /// Between the last moment at which the former process took part in consensus and the first at which the new one did
    /// and served.
    package var pauseMilliseconds: Double
    /// Connections of clients that rested, or came to, and went on in the new process.
    package var connectionsHandedOver: Int
    /// Connections that the former process serves to their end.
    package var connectionsLeft: Int

    package init(
        from: String, to: String, pid: Int32, pauseMilliseconds: Double, connectionsHandedOver: Int,
        connectionsLeft: Int
    ) {
        self.from = from
        self.to = to
        self.pid = pid
        self.pauseMilliseconds = pauseMilliseconds
        self.connectionsHandedOver = connectionsHandedOver
        self.connectionsLeft = connectionsLeft
    }
}

/// The answer of `GET /v1/version`.
package struct VersionDocument: Codable, Sendable {
    package var version: String
    /// The first part of the API's paths.
    package var api: String

    init(_ node: NodeDocument) {
        version = node.version
        api = "v1"
    }
}
