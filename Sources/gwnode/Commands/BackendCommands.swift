import FoundationEssentials
import Gateway
import Posix

enum BackendCommands {
    static func list(_ client: ClusterClient, _ format: OutputFormat) throws(CommandError) -> ExitCode {
        let upstreams = try client.status().upstreams
        switch format {
        case .json:
            let document = BackendsDocument(upstreams: upstreams)
            Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
        case .table:
            let lines = StatusReport.backends(upstreams).lines(coloured: Terminal.isColoured)
            Terminal.write(lines.map { $0 + "\n" }.joined())
        }
        return .success
    }

    static func setMode(
        _ client: ClusterClient, _ mode: BackendMode, upstream: String?, _ address: SocketAddress, isConfirmed: Bool
    ) throws(CommandError) -> ExitCode {
        let upstreams = if let upstream { [upstream] } else { try upstreamNames(with: address, client) }
        if mode != .enabled {
            try ConfirmationPrompt.obtain(
                for: mode == .draining ? "Drain \(address)" : "Disable \(address)",
                ImpactWarnings.taking(address.description, off: upstreams, in: try client.status()),
                isConfirmed: isConfirmed)
        }
        guard let body = try? JSONEncoder().encode(BackendModeDocument(mode: mode)) else {
            preconditionFailure("encoding a document with one string cannot fail")
        }
        for name in upstreams {
            let backend = "\(PercentEncoding.encode(name))/\(PercentEncoding.encode(address.description))"
            _ = try client.ask(.put("/v1/backends/\(backend)", Array(body)))
            Terminal.write("\(printable(name)) \(address) is \(mode.rawValue)\n")
        }
        return .success
    }

    static func put(
        _ client: ClusterClient, _ backend: BackendKey, weight: Int?, mustExist: Bool, ifRevision: Revision?
    ) throws(CommandError) -> ExitCode {
        if mustExist { try find(backend, client) }
        let body = MemberCommands.encoded(BackendWeightDocument(weight: weight))
        return try edit(client, .put(target(backend), body, ifMatch: ifRevision.map { "\"\($0)\"" })) {
            "revision \($0) has \(backend)\(weight.map { " with weight \($0)" } ?? "")"
        }
    }

    static func remove(
        _ client: ClusterClient, _ backend: BackendKey, ifRevision: Revision?, isConfirmed: Bool
    ) throws(CommandError) -> ExitCode {
        try ConfirmationPrompt.obtain(
            for: "Remove \(backend)",
            ImpactWarnings.taking(backend.address.description, off: [backend.upstream], in: try client.status()),
            isConfirmed: isConfirmed)
        var call = AdminClientRequest.delete(target(backend))
        call.ifMatch = ifRevision.map { "\"\($0)\"" }
        return try edit(client, call) { "revision \($0) no longer has \(backend)" }
    }

    static func register(
        _ client: ClusterClient, _ key: RegistrationKey, _ registration: Registration
    ) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(RegistrationDocument(registration))
        let answer = try client.ask(for: RegisteredDocument.self, .put(target(key), body))
        let done = answer.renewed ? "renewed" : "registered"
        let time = "\(answer.ttlSeconds) s"
        Terminal.write(printable("\(key) at \(answer.address) is \(done) for \(time)") + "\n")
        return .success
    }

    static func deregister(_ client: ClusterClient, _ key: RegistrationKey) throws(CommandError) -> ExitCode {
        _ = try client.ask(.delete(target(key)))
        Terminal.write(printable("\(key) is deregistered") + "\n")
        return .success
    }

    private static func target(_ key: RegistrationKey) -> String {
        "/v1/upstreams/\(PercentEncoding.encode(key.upstream))/registrations/\(PercentEncoding.encode(key.id))"
    }

    private static func edit(
        _ client: ClusterClient, _ call: AdminClientRequest, _ report: (UInt64) -> String
    ) throws(CommandError) -> ExitCode {
        guard let revision = try client.ask(for: RevisionDocument.self, call).revision else {
            throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
        }
        Terminal.write(printable(report(revision)) + "\n")
        return .success
    }

    private static func target(_ backend: BackendKey) -> String {
        "/v1/upstreams/\(PercentEncoding.encode(backend.upstream))/backends/"
            + PercentEncoding.encode(backend.address.description)
    }

    private static func find(_ backend: BackendKey, _ client: ClusterClient) throws(CommandError) {
        let upstreams = try client.status().upstreams
        guard let upstream = upstreams.first(where: { $0.name == backend.upstream }) else {
            let advice = NameSuggestion.text(for: backend.upstream, among: upstreams.map(\.name))
            throw CommandError(.failure, "there is no upstream \(backend.upstream); \(advice)")
        }
        let known = upstream.backends.map(\.address)
        if known.contains(backend.address.description) { return }
        let advice = NameSuggestion.text(for: backend.address.description, among: known)
        throw CommandError(.failure, "upstream \(backend.upstream) has no backend \(backend.address); \(advice)")
    }

    private static func upstreamNames(
        with address: SocketAddress, _ client: ClusterClient
    ) throws(CommandError) -> [String] {
        let upstreams = try client.status().upstreams
        let names =
            upstreams
            .filter { $0.backends.contains { $0.address == address.description } }.map(\.name)
        if names.isEmpty {
            let known = Set(upstreams.flatMap(\.backends).map(\.address)).sorted()
            let advice = NameSuggestion.text(for: address.description, among: known)
            throw CommandError(.failure, "no upstream has a backend \(address); \(advice)")
        }
        return names
    }
}
