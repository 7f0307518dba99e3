import Admin
import Model
import Posix
import VirtualIP

/// Reports the check programs that this node has, and those that it lacks. Confined to the control thread.
struct CheckProgramMonitor {
    private static let subjectPrefix = "check program "

    private let node: NodeConfiguration
    private let dataPlane: DataPlaneState
    private var programs: [BackendKey: String] = [:]
    /// The reason why each program cannot run. Nil while a report is due.
    private var reported: [String: String]?

    init(_ node: NodeConfiguration, _ dataPlane: DataPlaneState) {
        self.node = node
        self.dataPlane = dataPlane
    }

    mutating func adopt(_ configuration: GatewayConfiguration) {
        programs = [:]
        reported = nil
        for upstream in configuration.upstreams where !node.isWitness {
            guard let name = upstream.health?.probe.programName else { continue }
            for backend in upstream.backends {
                programs[BackendKey(upstream: upstream.name, address: backend.address)] = name
            }
        }
    }

    mutating func update() {
        let missing = missingPrograms()
        guard missing != reported else { return }
        reported = missing
        let problems = missing.sorted { $0.key < $1.key }.map { name, reason in
            ClusterProblem(
                Self.subjectPrefix + name, .degraded, summary: "cannot run the check program \(name): \(reason)",
                effect: "it relies on the checks of other nodes, and meets no needs that use the program; install it, "
                    + "name it under checks in the node file, and reload the node", since: .now())
        }
        let affected: [IPAddress] = addresses(needingOneOf: Set(missing.keys))
        let usable = node.checkPrograms.keys.filter { missing[$0] == nil }.sorted()
        dataPlane.vitals.update { report in
            report.checkPrograms = usable
            report.impairments.set(NodeImpairment(.cannotCheckNeeds, count: affected.count, addresses: affected))
        }
        dataPlane.vitals.record(.missingCheckProgram, problems: problems, replacing: Self.subjectPrefix)
    }

    private func addresses(needingOneOf names: Set<String>) -> [IPAddress] {
        guard let configuration = dataPlane.configuration else { return [] }
        let upstreams: Set<String> = Set(programs.filter { names.contains($0.value) }.map(\.key.upstream))
        return configuration.virtualAddresses.filter { address in
            !upstreams.isDisjoint(with: configuration.addressRules[address]?.needs ?? [])
        }
    }

    private func missingPrograms() -> [String: String] {
        var missing: [String: String] = [:]
        for (backend, name) in programs {
            if node.checkPrograms[name] == nil {
                missing[name] = "its node file lacks it"
            } else if let verdict = dataPlane.withState({ $0.verdicts[backend] }), verdict.status == .unknown {
                missing[name] = verdict.reason
            }
        }
        return missing
    }
}
