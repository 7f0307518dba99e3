import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import State

struct BackendListCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend list", section: .backends, options: OptionSyntax.access + [.format],
        summary: "Lists upstreams and their backends.",
        examples: [("gwnode backend list --format json", "List the backends as JSON")])

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let upstreams = try options.access.makeClient().status().upstreams
        options.format.write(
            BackendsDocument(upstreams: upstreams), or: ClusterStatusFormatter.backends(upstreams).text)
    }
}

struct BackendSelectCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend select", section: .backends,
        operands: "UPSTREAM ADDRESS", operandCount: 2...2, options: OptionSyntax.access,
        summary: "Switches a failover upstream to a backend.",
        details: "The backend must be healthy and enabled, and stays selected for as long as it is. Connections to the "
            + "previous backend are closed, as the upstream's closeConnectionsAfter says.",
        examples: [("gwnode backend select db 10.0.0.21:5432", "Return to a backend that has been repaired")])

    private let access: AdminClientOptions
    private let backend: BackendKey

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, backend) = (try .init(arguments), try .init(arguments))
    }

    func run() throws(CommandError) {
        let path = "/v1/upstreams/\(PercentEncoding.encode(backend.upstream))/selected-backend"
        try access.makeClient().send(.put(path, json: SelectedBackendDocument(address: backend.address.description)))
        Terminal.write(printable("\(backend) is selected") + "\n")
    }
}

struct BackendEnableCommand: BackendModeCommand {
    static let syntax = makeSyntax("enable", "Returns a drained or disabled backend to service.")
    static let mode = BackendAdminMode.enabled
    let change: BackendModeChange
}

struct BackendDrainCommand: BackendModeCommand {
    static let syntax = makeSyntax("drain", "Stops new requests to a backend; in-flight ones finish.")
    static let mode = BackendAdminMode.draining
    let change: BackendModeChange
}

struct BackendUndrainCommand: BackendModeCommand {
    static let syntax = makeSyntax("undrain", "Alias for `backend enable`.")
    static let mode = BackendAdminMode.enabled
    let change: BackendModeChange
}

struct BackendDisableCommand: BackendModeCommand {
    static let syntax = makeSyntax("disable", "Drains a backend, and resets its TCP connections.")
    static let mode = BackendAdminMode.disabled
    let change: BackendModeChange
}

protocol BackendModeCommand: Command {
    static var mode: BackendAdminMode { get }
    var change: BackendModeChange { get }
    init(change: BackendModeChange)
}

extension BackendModeCommand {
    fileprivate static func makeSyntax(_ verb: String, _ summary: String) -> CommandSyntax {
        let wait = OptionSyntax.flag(
            "--wait",
            mode == .enabled
                ? "First wait up to 5 minutes for it to be healthy."
                : "Wait for the last request or connection, for up to an hour.")
        return CommandSyntax(
            name: "backend \(verb)", section: .backends, operands: "[UPSTREAM] ADDRESS", operandCount: 1...2,
            options: OptionSyntax.access + [wait] + OptionSyntax.approval, summary: summary,
            details: "Without UPSTREAM, the command applies to every upstream that has this backend.",
            examples: [
                ("gwnode backend \(verb) app 10.0.0.7:8080", "Only in the upstream app"),
                ("gwnode backend \(verb) 10.0.0.7:8080", "In all upstreams"),
            ])
    }

    init(_ arguments: ParsedArguments) throws(UsageError) { self.init(change: try .init(to: Self.mode, arguments)) }

    func run() throws(CommandError) { try change.apply() }
}

struct BackendModeChange {
    /// The default checks take 3 s to notice that a server has been restarted and is warming up.
    private static let settleTime: Nanoseconds = .seconds(4)

    private let access: AdminClientOptions
    private let mode: BackendAdminMode
    private let upstream: String?
    private let address: BackendAddress
    private let approval: ChangeApproval
    private let waits: Bool

    init(to mode: BackendAdminMode, _ arguments: ParsedArguments) throws(UsageError) {
        upstream = arguments.operands.dropLast().first
        address = try BackendAddress(operand: arguments.operands[arguments.operands.count - 1])
        (access, self.mode, approval) = (try .init(arguments), mode, ChangeApproval(arguments))
        waits = arguments.has("--wait")
    }

    func apply() throws(CommandError) {
        let client = try access.makeClient()
        let upstreams = if let upstream { [upstream] } else { try upstreamNames(client) }
        let backends = upstreams.map { BackendKey(upstream: $0, address: address) }
        let action = mode == .draining ? "Drain \(address)" : "Disable \(address)"
        guard let approved = try approval.approve(.backendMode(backends, mode, try client.status()), as: action) else {
            return
        }
        let stillFails: String = "\(address) still fails health checks; see `gwnode backend list`"
        if mode == .enabled, waits, try !isHealthy(in: upstreams, for: Self.settleTime, within: .seconds(300), client) {
            throw CommandError(.failure, "nothing was changed, because \(stillFails)")
        }
        for name in upstreams {
            try setMode(in: name, approved, client)
            Terminal.write("\(printable(name)) \(address) is \(mode.rawValue)\n")
        }
        if mode == .enabled {
            // A deployment drains the next backend at once, while the checks may not have noticed that this one is back.
            if try !isHealthy(in: upstreams, for: .zero, within: .seconds(5), client) {
                Terminal.writeNotice(stillFails)
            }
        } else if waits {
            try BackendDrainWaiter(address: address, upstreams: upstreams).wait(client)
        }
    }

    private func isHealthy(
        in upstreams: [String], for duration: Nanoseconds, within timeout: Nanoseconds, _ client: ClusterAdminClient
    ) throws(CommandError) -> Bool {
        var end: Instant = .now() + duration
        return try client.wait(timeout) { status in
            let isDown: Bool = status.upstreams.filter { upstreams.contains($0.name) }.flatMap(\.backends)
                .contains { $0.address == address.description && (!$0.healthy || $0.downOn != nil) }
            if isDown { end = .now() + duration }
            return !isDown && Instant.now() >= end
        }
    }

    private func setMode(in name: String, _ approved: ReviewOptions, _ client: ClusterAdminClient) throws(CommandError)
    {
        let backend = "\(PercentEncoding.encode(name))/\(PercentEncoding.encode(address.description))"
        try approval.send(
            .put("/v1/backends/\(backend)", json: BackendModeDocument(mode: mode)), approvedWith: approved, client)
    }

    private func upstreamNames(_ client: ClusterAdminClient) throws(CommandError) -> [String] {
        let upstreams = try client.status().upstreams
        let names = upstreams.filter { $0.backends.contains { $0.address == address.description } }.map(\.name)
        if names.isEmpty {
            let known = Set(upstreams.flatMap(\.backends).map(\.address)).sorted()
            let hint = NameSuggestion.text(for: address.description, among: known)
            throw CommandError(.failure, "no upstream has a backend \(address); \(hint)")
        }
        return names
    }
}

struct BackendAddCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend add", section: .backends,
        operands: "UPSTREAM ADDRESS", operandCount: 2...2,
        options: OptionSyntax.access + [.weight, .ifRevision] + OptionSyntax.approval,
        summary: "Adds a backend to an upstream.",
        details: CommandSyntax.editDetails,
        examples: [
            ("gwnode backend add app 10.0.0.9:8080 --weight 3", "Add a backend with weight 3"),
            ("gwnode backend add app unix:/run/app/green.sock", "Add a Unix socket on each node"),
        ])

    private let edit: BackendEdit
    /// Nil keeps the current weight, or means 1 for a new backend.
    private let weight: Int?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (edit, weight) = (try BackendEdit(arguments), try arguments.value("--weight").map(backendWeight))
    }

    func run() throws(CommandError) { try edit.put(weight: weight, edit.access.makeClient()) }
}

struct BackendWeightCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend weight", section: .backends,
        operands: "UPSTREAM ADDRESS N", operandCount: 3...3,
        options: OptionSyntax.access + [.ifRevision] + OptionSyntax.approval,
        summary: "Changes a backend's weight.",
        details: CommandSyntax.editDetails,
        examples: [("gwnode backend weight app 10.0.0.9:8080 5", "Set the weight to 5")])

    private let edit: BackendEdit
    private let weight: Int

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (edit, weight) = (try BackendEdit(arguments), try backendWeight(arguments.operands[2]))
    }

    func run() throws(CommandError) {
        let client = try edit.access.makeClient()
        try requireBackend(edit.backend, client)
        try edit.put(weight: weight, client)
    }

    private func requireBackend(_ backend: BackendKey, _ client: ClusterAdminClient) throws(CommandError) {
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
}

struct BackendRemoveCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend remove", section: .backends,
        operands: "UPSTREAM ADDRESS", operandCount: 2...2,
        options: OptionSyntax.access + [.ifRevision] + OptionSyntax.approval,
        summary: "Removes a backend from an upstream.",
        details: "Drain the backend first to let in-flight requests finish. \(CommandSyntax.editDetails)",
        examples: [("gwnode backend remove app 10.0.0.9:8080", "Remove a drained backend")])

    private let edit: BackendEdit

    init(_ arguments: ParsedArguments) throws(UsageError) { edit = try .init(arguments) }

    func run() throws(CommandError) {
        guard let revision = try edit.send(.delete(edit.path), as: "Remove", edit.access.makeClient()) else { return }
        Terminal.write(printable("revision \(revision) no longer has \(edit.backend)") + "\n")
    }
}

/// A change to one backend's entry in the gateway file.
private struct BackendEdit {
    let backend: BackendKey
    let access: AdminClientOptions
    let ifRevision: ConfigurationRevision?
    let approval: ChangeApproval

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        (backend, access, ifRevision) = (try .init(arguments), try .init(arguments), try arguments.revision())
    }

    var path: String {
        "/v1/upstreams/\(PercentEncoding.encode(backend.upstream))/backends/"
            + PercentEncoding.encode(backend.address.description)
    }

    /// Returns the new revision, or nil after a dry run.
    func send(_ request: AdminClientRequest, as verb: String, _ client: ClusterAdminClient) throws(CommandError)
        -> UInt64?
    {
        try approval.edit(request.conditional(on: ifRevision), as: "\(verb) \(backend)", client)?.revision
    }

    func put(weight: Int?, _ client: ClusterAdminClient) throws(CommandError) {
        let request = AdminClientRequest.put(path, json: BackendWeightDocument(weight: weight))
        guard let revision = try send(request, as: "Set", client) else { return }
        Terminal.write(
            printable("revision \(revision) has \(backend)\(weight.map { " with weight \($0)" } ?? "")") + "\n")
    }
}

struct BackendRegisterCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend register", section: .backends, operands: "UPSTREAM NAME ADDRESS", operandCount: 3...3,
        options: OptionSyntax.access + [
            .value(
                "--ttl", "SECONDS",
                "Time until the registration expires, 5 to 3600 seconds, as in 90 or 2m. Default: 30."), .weight,
        ],
        summary: "Registers a backend with a TTL, or renews it.",
        details: """
            Use this for short-lived backends. The gateway file does not change. A backend that does not renew its \
            registration within the TTL is removed. NAME identifies the backend within the upstream.
            """,
        examples: [
            ("gwnode backend register app web-7 10.0.0.9:8080 --ttl 30", "Run this every 10 seconds to stay registered")
        ])

    private let access: AdminClientOptions
    private let key: BackendRegistrationKey
    private let registration: BackendRegistration

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let (range, text) = (BackendRegistrations.ttlRange, arguments.value("--ttl") ?? "30")
        let duration = parseDuration(text).flatMap { Int(exactly: Double($0.count) / 1e9) }
        guard let seconds = Int(text) ?? duration, range.contains(seconds) else {
            throw UsageError(
                "--ttl", text, isNot: "a number of seconds from \(range.lowerBound) to \(range.upperBound)")
        }
        guard let address = try BackendAddress(operand: arguments.operands[2]).socketAddress else {
            throw UsageError("\(BackendRegistration.socketRefusal.problem); \(BackendRegistration.socketRefusal.hint)")
        }
        let weight = try arguments.value("--weight").map(backendWeight) ?? 1
        registration = BackendRegistration(address: address, weight: weight, timeToLiveSeconds: seconds)
        (access, key) = (try .init(arguments), .init(arguments))
    }

    func run() throws(CommandError) {
        let response = try access.makeClient().send(
            expecting: RegisteredDocument.self, .put(key.path, json: RegistrationDocument(registration)))
        let verb = response.renewed ? "renewed" : "registered"
        Terminal.write(printable("\(key) at \(response.address) is \(verb) for \(response.ttlSeconds) s") + "\n")
    }
}

struct BackendDeregisterCommand: Command {
    static let syntax = CommandSyntax(
        name: "backend deregister", section: .backends,
        operands: "UPSTREAM NAME", operandCount: 2...2, options: OptionSyntax.access + OptionSyntax.approval,
        summary: "Removes a registered backend.",
        details: "Run it before the backend stops, so that no request reaches a closed port.",
        examples: [("gwnode backend deregister app web-7", "Remove web-7 now instead of when its TTL expires")])

    private let access: AdminClientOptions
    private let key: BackendRegistrationKey
    private let approval: ChangeApproval

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, key, approval) = (try .init(arguments), .init(arguments), .init(arguments))
    }

    func run() throws(CommandError) {
        guard try approval.send(.delete(key.path), as: "Deregister \(key)", access.makeClient()) != nil else { return }
        Terminal.write(printable("\(key) is deregistered") + "\n")
    }
}

extension OptionSyntax {
    fileprivate static let weight = OptionSyntax.value("--weight", "N", "The backend's weight, 1 to 1000. Default: 1.")
}

private func backendWeight(_ text: String) throws(UsageError) -> Int {
    try ParsedArguments.number(text, named: "the weight", in: GatewayLimits.backendWeights)
}

extension BackendRegistrationKey {
    fileprivate init(_ arguments: ParsedArguments) {
        self.init(upstream: arguments.operands[0], id: arguments.operands[1])
    }

    fileprivate var path: String {
        "/v1/upstreams/\(PercentEncoding.encode(upstream))/registrations/\(PercentEncoding.encode(id))"
    }
}

extension BackendKey {
    fileprivate init(_ arguments: ParsedArguments) throws(UsageError) {
        self.init(upstream: arguments.operands[0], address: try BackendAddress(operand: arguments.operands[1]))
    }
}

extension BackendAddress {
    fileprivate init(operand text: String) throws(UsageError) {
        if UnixSocketPath.isIntended(by: text) {
            do throws(UnixSocketPath.ParseError) { self = .unix(try UnixSocketPath(address: text)) } catch {
                throw UsageError("\(printable(text)) \(error.problem); \(error.hint)")
            }
        } else if let address = SocketAddress(text) {
            self = .tcp(address)
        } else if HostPort(parsing: text) != nil {
            throw UsageError(
                "\(printable(text)) is a DNS name; DNS names are changed in the gateway file, and `gwnode backend list` "
                    + "shows their addresses")
        } else {
            throw UsageError("\(printable(text)) is not an address such as 10.0.0.1:8080 or [fd00::1]:8080")
        }
    }
}
