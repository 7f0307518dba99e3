import Model
import Posix
import State
import TLS

/// A change, with everything that is needed to judge it.
package indirect enum ProposedChange: Sendable {
    case configuration(ConfigurationDifference, ProbeReport)
    case certificate(String, CertificateSummary, ClusterState, GatewayConfiguration?)
    case backendMode([BackendKey], BackendAdminMode, StatusDocument)
    case deregistration(BackendRegistrationKey, ClusterState, GatewayConfiguration?)
    case consumer(String, APIConsumerChange.Change, APIConsumers, GatewayConfiguration?)
    case drain(StatusDocument.Node, StatusDocument)
    case memberRemoval(StatusDocument.Node, StatusDocument)
}

/// What a change does, and whether it is harmful: whether it takes away something that serves or protects now, or
/// something from another machine.
package struct ChangeReview: Codable, Equatable, Sendable {
    /// Each begins with a verb, as in "adds host blog.example.org".
    package var effects: [String] = []
    /// What the change takes away, beginning with the `dangers`. A terminal asks, and a strict script is refused.
    package var harms: [String] = []
    /// The harms that nobody is assumed to intend: the change breaks what serves now, or lets a request pass without a
    /// credential or address that it needs today. They always need confirmation.
    package var dangers: [String] = []
    /// What will not work, although it takes nothing away.
    package var warnings: [String] = []
    /// The results of the probes.
    package var probes: [String] = []
    /// The nodes that have tried nothing, each with the reason.
    package var skippedNodes: [String] = []
    /// The revision with which a configuration was compared.
    package var baseRevision: UInt64?

    /// The answer to a dry run without effects. Only a configuration can lack them for another reason.
    package static let unknownSubject = "there is nothing with this name to change"
    static let maxLines = 20

    package init() {}

    /// Judges a change. All commands, the admin API and the dashboard rely on this one function, which does no I/O.
    package init(of change: ProposedChange, at now: WallTime) {
        switch change {
        case .configuration(let difference, let report): judge(difference, report, at: now)
        case .certificate(let name, let certificate, let state, let configuration):
            judge(storing: certificate, as: name, state, configuration, at: now)
        case .backendMode(let backends, let mode, let status):
            for backend in backends { judge(setting: backend, to: mode, status) }
        case .deregistration(let key, let state, let configuration): judge(deregistering: key, state, configuration)
        case .consumer(let name, let change, let consumers, let configuration):
            judge(change, of: name, consumers.entries[name], configuration)
        case .drain(let node, let status): judge(draining: node, status)
        case .memberRemoval(let node, let status): judge(removing: node, status)
        }
        harms = dangers + harms
        for list in [\Self.effects, \.harms, \.dangers, \.warnings, \.probes] {
            self[keyPath: list] = Self.shortened(self[keyPath: list])
        }
    }

    mutating func report(_ harm: String, isDanger: Bool) {
        if isDanger { dangers.append(harm) } else { harms.append(harm) }
    }

    private static func shortened(_ lines: [String]) -> [String] {
        var seen: Set<String> = []
        let distinct = lines.filter { seen.insert($0).inserted }
        return distinct.count > maxLines
            ? Array(distinct[..<maxLines]) + ["and \(distinct.count - maxLines) more"] : distinct
    }
}

extension ChangeReview {
    package init(from decoder: any Decoder) throws {
        let values: KeyedDecodingContainer<CodingKeys> = try decoder.container(keyedBy: CodingKeys.self)
        effects = try values.decode([String].self, forKey: .effects)
        harms = try values.decode([String].self, forKey: .harms)
        // During an upgrade, a node of the previous release answers without this key.
        dangers = try values.decodeIfPresent([String].self, forKey: .dangers) ?? []
        warnings = try values.decode([String].self, forKey: .warnings)
        probes = try values.decode([String].self, forKey: .probes)
        skippedNodes = try values.decode([String].self, forKey: .skippedNodes)
        baseRevision = try values.decodeIfPresent(UInt64.self, forKey: .baseRevision)
    }
}

/// What a client wants to happen to a change after its review.
package struct ReviewOptions: Equatable, Sendable {
    package var isStrict: Bool
    package var isConfirmed: Bool
    package var isDryRun: Bool
    package var request: PendingRequest?

    package init(isStrict: Bool = false, isConfirmed: Bool = false, isDryRun: Bool = false) {
        self.isStrict = isStrict
        self.isConfirmed = isConfirmed
        self.isDryRun = isDryRun
    }

    package var refusesHarm: Bool { isStrict && !isConfirmed }

    /// Returns the harms for which the change is refused.
    package func objections(to review: ChangeReview) -> [String] {
        if isConfirmed { return [] }
        return isStrict ? review.harms : review.dangers
    }

    package func refuses(_ review: ChangeReview) -> Bool { !objections(to: review).isEmpty }
}

/// Returns the first few items, for use in a sentence.
func listing<Item>(_ items: some Collection<Item>) -> String {
    let shown = items.prefix(3).map { "\($0)" }
    return shown.joined(separator: ", ") + (items.count > shown.count ? " and \(items.count - shown.count) more" : "")
}

/// One thing before and after a change.
package struct Versions<Value> {
    package var old: Value
    package var new: Value

    package init(_ old: Value, _ new: Value) {
        self.old = old
        self.new = new
    }

    package func map<Part>(_ part: (Value) -> Part) -> Versions<Part> { Versions<Part>(part(old), part(new)) }

    package func differ<Part: Equatable>(in part: (Value) -> Part) -> Bool { part(old) != part(new) }

    func turnsOn(_ setting: (Value) -> Bool) -> Bool { !setting(old) && setting(new) }

    func turnsOff(_ setting: (Value) -> Bool) -> Bool { setting(old) && !setting(new) }
}

extension Versions: Sendable where Value: Sendable {}

extension Versions where Value: Sequence, Value.Element: Hashable {
    package var added: [Value.Element] { Versions(new, old).removed }

    package var removed: [Value.Element] {
        let kept = Set(new)
        return old.filter { !kept.contains($0) }
    }
}
