import Admin
import Configuration
import FoundationEssentials
import HTTP
import Model
import Node
import Posix
import State

enum BackendCommands {
    static func list(_ client: ClusterAdminClient, _ format: OutputFormat) throws(CommandError) -> ExitCode {
        let upstreams = try client.status().upstreams
        switch format {
        case .json:
            let document = BackendsDocument(upstreams: upstreams)
            Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
        case .table:
            let lines = ClusterStatusFormatter.backends(upstreams).lines(coloured: Terminal.isColoured)
            Terminal.write(lines.map { $0 + "\n" }.joined())
        }
        return .success
    }

    static func setMode(
        _ client: ClusterAdminClient, _ mode: BackendAdminMode, upstream: String?, _ address: BackendAddress,
        isConfirmed: Bool
    ) throws(CommandError) -> ExitCode {
        let upstreams = if let upstream { [upstream] } else { try upstreamNames(with: address, client) }
        if mode != .enabled {
            try ConfirmationPrompt.require(
                for: mode == .draining ? "Drain \(address)" : "Disable \(address)",
                ClientDisruptionWarnings.removingBackend(address.description, from: upstreams, in: try client.status()),
                isConfirmed: isConfirmed)
        }
        guard let body = try? JSONEncoder().encode(BackendModeDocument(mode: mode)) else {
            preconditionFailure("encoding a document with one string cannot fail")
        }
        for name in upstreams {
            let backend = "\(PercentEncoding.encode(name))/\(PercentEncoding.encode(address.description))"
            _ = try client.send(.put("/v1/backends/\(backend)", Array(body)))
            Terminal.write("\(printable(name)) \(address) is \(mode.rawValue)\n")
        }
        return .success
    }

    static func select(_ client: ClusterAdminClient, _ backend: BackendKey) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(SelectedBackendDocument(address: backend.address.description))
        _ = try client.send(.put("/v1/upstreams/\(PercentEncoding.encode(backend.upstream))/selected-backend", body))
        Terminal.write(printable("\(backend) is selected") + "\n")
        return .success
    }

    static func put(
        _ client: ClusterAdminClient, _ backend: BackendKey, weight: Int?, mustExist: Bool,
        ifRevision: ConfigurationRevision?
    ) throws(CommandError) -> ExitCode {
        if mustExist { try requireBackend(backend, client) }
        let body = MemberCommands.encoded(BackendWeightDocument(weight: weight))
        return try edit(client, .put(target(backend), body, ifMatch: ifRevision.map { "\"\($0)\"" })) {
            "revision \($0) has \(backend)\(weight.map { " with weight \($0)" } ?? "")"
        }
    }

    static func remove(
        _ client: ClusterAdminClient, _ backend: BackendKey, ifRevision: ConfigurationRevision?, isConfirmed: Bool
    ) throws(CommandError) -> ExitCode {
        try ConfirmationPrompt.require(
            for: "Remove \(backend)",
            ClientDisruptionWarnings.removingBackend(
                backend.address.description, from: [backend.upstream], in: try client.status()),
            isConfirmed: isConfirmed)
        var request = AdminClientRequest.delete(target(backend))
        request.ifMatch = ifRevision.map { "\"\($0)\"" }
        return try edit(client, request) { "revision \($0) no longer has \(backend)" }
    }

    static func register(
        _ client: ClusterAdminClient, _ key: BackendRegistrationKey, _ registration: BackendRegistration
    ) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(RegistrationDocument(registration))
        let response = try client.send(expecting: RegisteredDocument.self, .put(target(key), body))
        let verb = response.renewed ? "renewed" : "registered"
        let ttl = "\(response.ttlSeconds) s"
        Terminal.write(printable("\(key) at \(response.address) is \(verb) for \(ttl)") + "\n")
        return .success
    }

    static func deregister(_ client: ClusterAdminClient, _ key: BackendRegistrationKey) throws(CommandError) -> ExitCode
    {
        _ = try client.send(.delete(target(key)))
        Terminal.write(printable("\(key) is deregistered") + "\n")
        return .success
    }

    private static func target(_ key: BackendRegistrationKey) -> String {
        "/v1/upstreams/\(PercentEncoding.encode(key.upstream))/registrations/\(PercentEncoding.encode(key.id))"
    }

    private static func edit(
        _ client: ClusterAdminClient, _ request: AdminClientRequest, _ successMessage: (UInt64) -> String
    ) throws(CommandError) -> ExitCode {
        guard let revision = try client.send(expecting: RevisionDocument.self, request).revision else {
            throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
        }
        Terminal.write(printable(successMessage(revision)) + "\n")
        return .success
    }

    private static func target(_ backend: BackendKey) -> String {
        "/v1/upstreams/\(PercentEncoding.encode(backend.upstream))/backends/"
            + PercentEncoding.encode(backend.address.description)
    }

    private static func requireBackend(_ backend: BackendKey, _ client: ClusterAdminClient) throws(CommandError) {
        let upstreams = try client.status().upstreams
        guard let upstream = upstreams.first(where: { $0.name == backend.upstream }) else {
            let hint = NameSuggestion.text(for: backend.upstream, among: upstreams.map(\.name))
            throw CommandError(.failure, "there is no upstream \(backend.upstream); \(hint)")
        }
        let known = upstream.backends.map(\.address)
        if known.contains(backend.address.description) { return }
        let hint = NameSuggestion.text(for: backend.address.description, among: known)
        throw CommandError(.failure, "upstream \(backend.upstream) has no backend \(backend.address); \(hint)")
    }

    private static func upstreamNames(
        with address: BackendAddress, _ client: ClusterAdminClient
    ) throws(CommandError) -> [String] {
        let upstreams = try client.status().upstreams
        let names =
            upstreams
            .filter { $0.backends.contains { $0.address == address.description } }.map(\.name)
        if names.isEmpty {
            let known = Set(upstreams.flatMap(\.backends).map(\.address)).sorted()
            let hint = NameSuggestion.text(for: address.description, among: known)
            throw CommandError(.failure, "no upstream has a backend \(address); \(hint)")
        }
        return names
    }
}
