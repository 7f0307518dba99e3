import Posix

/// The consequences of a `NodeCondition`. Reports carry it, so that a node can judge a condition that it does not know.
package struct ConditionRule: Equatable, Sendable {
    package enum Prevents: String, Codable, CaseIterable, Sendable {
        case allRequests = "all-requests"
        /// No client of some address or port is served.
        case connections
        case someRequests = "some-requests"
        /// The cluster's state is not updated while the node leads.
        case changes
        case votes
        case timelyVotes = "timely-votes"
        case nothing

        package var affectsClients: Bool { isOutage || self == .someRequests }
        package var isOutage: Bool { self == .allRequests || self == .connections }
        package var affectsVotes: Bool { self == .votes || self == .timelyVotes }
    }

    package enum Clears: Sendable {
        case whenRepaired
        /// Only a holder can measure the condition, so a standby remembers it from its last attempt.
        case afterAnotherAttempt
    }

    /// A lower rank outweighs any number of higher ones. A condition without a rank moves no address.
    package var rank: UInt8?
    package var prevents: Prevents
    package var clears: Clears = .whenRepaired

    /// From this rank on, conditions concern single certificates, upstreams or directories.
    private static let firstRankOfSingleSites: UInt8 = 70

    var affectsMostSites: Bool { prevents.isOutage || rank ?? .max < Self.firstRankOfSingleSites }
}

extension ConditionRule: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let number: UInt8 = try reader.read()
        rank = number == 0 ? nil : number
        prevents = Prevents(rawValue: try reader.readString("effect", limit: NodeImpairment.maxTextBytes)) ?? .nothing
        clears = try reader.readBool("is measured") ? .whenRepaired : .afterAnotherAttempt
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(rank ?? 0)
        writer.write(prevents.rawValue)
        writer.write(clears == .whenRepaired)
    }
}
