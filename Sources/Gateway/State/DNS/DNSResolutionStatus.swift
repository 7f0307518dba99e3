import Model
import Posix

/// The resolution status of one DNS name, as reported by the node that resolves it.
package struct DNSResolutionStatus: Equatable, Sendable {
    package var name: String
    /// The time of the last successful DNS lookup of this name, or nil if there has been none.
    package var answeredAt: WallTime?
    /// The reason why the last DNS lookup of this name failed, or nil if it succeeded.
    package var problem: String?
    package var hasAddresses: Bool

    package init(_ name: DNSName, answeredAt: WallTime?, problem: String?, hasAddresses: Bool) {
        self.name = name.text
        self.answeredAt = answeredAt
        self.problem = problem?.truncated(toBytes: Limit.problemBytes)
        self.hasAddresses = hasAddresses
    }

    package enum Limit {
        /// The maximum number of DNS names whose status is reported to other nodes. Names that resolve without a
        /// problem are left out first.
        package static let maxReportedNames = 128
        static let problemBytes = 160
    }

    /// The prefix of the `ClusterProblem` subject for every DNS name that fails to resolve.
    package static let subjectPrefix = "name "

    /// The problem to show to the operator, or nil if the name resolves.
    package func statusProblem(of dnsName: DNSName) -> ClusterProblem? {
        problem.map { problem in
            ClusterProblem(
                Self.subjectPrefix + name, hasAddresses ? .warning : .degraded,
                summary: "cannot resolve \(name): \(problem)",
                effect: hasAddresses
                    ? "its last known addresses stay in use" : "its upstream gets no backends from this name",
                command: Self.diagnosticCommand(for: dnsName), since: .now())
        }
    }

    /// Returns a shell command with which an operator can see how the system resolves the name.
    package static func diagnosticCommand(for name: DNSName) -> String {
        switch name {
        case .host(let host): "getent ahosts \(host)"
        case .service(let service): "dig SRV \(service)"
        }
    }
}

extension DNSResolutionStatus: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readString("name", limit: ClusterStateCommand.Limit.addressBytes)
        answeredAt = try reader.readOptional("time of an answer")
        let text = try reader.readString("problem of a name", limit: Limit.problemBytes)
        problem = text.isEmpty ? nil : text
        hasAddresses = try reader.readBool("addresses")
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(optional: answeredAt)
        writer.write(problem ?? "")
        writer.write(UInt8(hasAddresses ? 1 : 0))
    }

    /// Returns at most `maxReportedNames` DNS name reports to send to other nodes, with failing names first.
    package static func reported(from all: [DNSResolutionStatus]) -> ArraySlice<DNSResolutionStatus> {
        (all.filter { $0.problem != nil } + all.filter { $0.problem == nil }).prefix(Limit.maxReportedNames)
    }
}
