import HTTP
import Model
import Posix
import TLS

extension NodeConfiguration {
    /// Returns warnings about backends that this node refuses or cannot check. Each is formatted as `path: problem; hint`.
    func backendWarnings(for gateway: GatewayConfiguration) -> [String] {
        refusedSocketWarnings(gateway) + missingProgramWarnings(gateway)
    }

    private func missingProgramWarnings(_ gateway: GatewayConfiguration) -> [String] {
        gateway.missingProgramWarnings(on: node.name) { name in !isWitness && checkPrograms[name] == nil }
    }

    private func refusedSocketWarnings(_ gateway: GatewayConfiguration) -> [String] {
        let policy = socketPolicy
        return Set(gateway.upstreams.flatMap(\.backends).map(\.address)).sorted().compactMap { address in
            guard case .unix(let socket) = address, let code = policy.refusal(of: socket.path),
                let failure = UnixConnectFailure(code: code, at: socket)
            else { return nil }
            return "backends: \(node.name) sends no requests to \(socket): \(failure)"
        }
    }
}

extension GatewayConfiguration {
    package func missingProgramWarnings(on node: String, isMissing: (String) -> Bool) -> [String] {
        Set(upstreams.compactMap(\.health?.probe.programName)).filter(isMissing).sorted().map { name in
            "health.name: \(node) has no program \(quoted(name)), so it cannot run that check; "
                + "add it to checks in every node file"
        }
    }
}
