import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import Proxy

struct RoutesCommand: Command {
    static let syntax = CommandSyntax(
        name: "routes", section: .observe, options: OptionSyntax.access + [.part, .format, .stale],
        summary: "Lists the routes with their part, policies and traffic.",
        details: """
            REQUESTS counts those on the node that responds. REQ/S is the current rate of the whole cluster, for the \
            busiest routes.
            """,
        examples: [("gwnode routes --part shop", "List the routes of one part")])

    private let access: AdminClientOptions
    private let part: String?
    private let format: OutputFormat
    private let consistency: AdminServices.Consistency

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, part) = (try .init(arguments), try arguments.part())
        (format, consistency) = (try arguments.format(), arguments.consistency)
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let request = AdminClientRequest.get("/v1/routes", client.query(selecting: part), consistency)
        let routes = try client.send(expecting: RoutesDocument.self, request)
        format.write(routes, or: RouteListFormatter.table(routes).text)
    }
}

struct RouteListCommand: Command {
    static let syntax = CommandSyntax(
        name: "route list", section: .observe,
        options: RoutesCommand.syntax.options, summary: "Does the same as `gwnode routes`.",
        examples: [("gwnode route list", "List all routes")])

    private let routes: RoutesCommand

    init(_ arguments: ParsedArguments) throws(UsageError) { routes = try RoutesCommand(arguments) }

    func run() throws(CommandError) { try routes.run() }
}

struct ExplainCommand: Command {
    static let syntax = CommandSyntax(
        name: "explain", section: .observe, operands: "[METHOD] URL", operandCount: 1...2,
        options: OptionSyntax.access + [
            OptionSyntax(name: "-H", value: "LINE", summary: "Add a request header. Repeatable.", isRepeatable: true),
            .value("--client", "IP", "The client's address. Default: \(RequestToExplain.defaultClient)."),
            .value("--consumer", "NAME", "Assume valid credentials of this consumer, or of PROVIDER/NAME."),
            .list("--group", "NAME", "Assume that the client is in this group. Repeatable."),
            .value("--claims", "JSON", "Assume a valid token with these claims, such as '{scope: \"read\"}'."),
            .list("--file", "FILE", "Assume that this file is applied. Repeatable."),
            .value("--part", "NAME", "The part that FILE is, or that your token is for."), .format,
            .stale,
        ],
        summary: "Shows which route handles a request, and why.",
        details: """
            Prints the decision of each step, and the request that a backend would receive. Nothing is sent to backends. \
            METHOD is GET by default. With a main file as FILE, this also works without a cluster. For a listener with \
            forwardTo, use tcp://HOST:PORT.
            """,
        examples: [
            ("gwnode explain https://example.org/api/users", "Explain a GET request"),
            ("gwnode explain POST http://example.org/v1 -H X-Beta:1", "Explain a POST request with a header"),
            ("gwnode explain --file gateway.json5 http://example.org/", "Try a file before you apply it"),
            ("gwnode explain https://example.org/orders --consumer acme", "Continue past authentication"),
        ])

    private let options: CommonOptions
    private let request: RequestToExplain
    private let input: ConfigurationFileArguments

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let client = arguments.value("--client") ?? RequestToExplain.defaultClient
        guard let address = IPAddress(client) else {
            throw UsageError("--client", client, isNot: "an IP address such as 203.0.113.9")
        }
        let (method, url) = (arguments.operands.dropLast().first ?? "GET", arguments.operands.last ?? "")
        guard url.contains("://") else {
            throw UsageError("\(printable(url)) is not a URL such as https://example.org/api")
        }
        var request: RequestToExplain = RequestToExplain(
            method: method, url: url, headers: arguments.list("-H"), client: address)
        request.identity = AssumedIdentity(
            consumer: arguments.value("--consumer"), groups: arguments.has("--group") ? arguments.list("--group") : nil,
            claims: try arguments.value("--claims", as: "a JSON object", AssumedIdentity.claims(parsing:)))
        self.request = request
        (options, input) = (try .init(arguments), try .init(arguments.list("--file"), arguments))
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        let parameters: [(String, String?)] = [
            ("method", request.method), ("url", request.url), ("client", "\(request.client)"),
            ("headers", request.headers.joined(separator: "\n")),
            ("consumer", request.identity?.consumer), ("groups", request.identity?.groups?.joined(separator: "\n")),
            ("claims", request.identity?.claims?.text),
        ]
        let query = parameters.compactMap { name, value in value.map { "\(name)=\(PercentEncoding.encode($0))" } }
        let files = try input.read(for: client)
        let document: ExplanationDocument
        do throws(CommandError) {
            var call = AdminClientRequest.get(
                "/v1/explain", query + (client.query(selecting: input.part)), options.consistency)
            if !files.isEmpty { call = .post(call.target, json: FilesDocument(files)) }
            document = try client.send(expecting: ExplanationDocument.self, call)
        } catch {
            guard error.code == .unreachable, files.contains(where: { $0.name == PartName.main }) else { throw error }
            Terminal.writeNotice("no node answered; using only these files, with no consumers and all backends up")
            document = try explainOffline(files)
        }
        options.format.write(document, or: RouteExplanationFormatter.text(document))
    }

    private func explainOffline(_ files: [ConfigurationFile]) throws(CommandError) -> ExplanationDocument {
        let configuration = try ValidateCommand.proposal(of: files).assembled.merged
        return try CommandError.wrap { () throws(RequestToExplainError) in
            try ExplanationDocument(withoutCluster: request, in: configuration)
        }
    }
}

struct RouteWeightCommand: Command {
    static let syntax = CommandSyntax(
        name: "route weight", section: .configure,
        operands: "ROUTE UPSTREAM N", operandCount: 3...3,
        options: OptionSyntax.access + [.ifRevision] + OptionSyntax.approval,
        summary: "Changes an upstream's weight in a route's traffic split.",
        details: """
            ROUTE is the route's name, its path, or its host and path. If you raise a weight, only the additional \
            clients move to that upstream. \(CommandSyntax.editDetails)
            """,
        examples: [
            ("gwnode route weight /v1 beta 20", "Send more clients to beta"),
            ("gwnode route weight checkout beta 0", "Send no clients to beta"),
        ])

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let edit: RouteWeightEdit
    private let ifRevision: ConfigurationRevision?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        let weight = try ParsedArguments.number(
            arguments.operands[2], named: "the weight", in: RouteWeightEdit.weightRange)
        edit = RouteWeightEdit(route: arguments.operands[0], upstream: arguments.operands[1], weight: weight)
        (access, ifRevision) = (try .init(arguments), try arguments.revision())
    }

    func run() throws(CommandError) {
        let path = "/v1/routes/\(PercentEncoding.encode(edit.route))/weights/\(PercentEncoding.encode(edit.upstream))"
        let request = AdminClientRequest.put(path, json: RouteWeightDocument(weight: edit.weight))
        let client = try access.makeClient()
        guard
            let (revision, _) = try approval.edit(request.conditional(on: ifRevision), as: "Change the weight", client)
        else { return }
        Terminal.write(
            printable("\(edit.upstream) has weight \(edit.weight) in \(edit.route), revision \(revision)") + "\n")
    }
}
