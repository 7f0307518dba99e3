import Admin
import HTTP
import Model
import Node
import Posix

struct RequestsCommand: Command {
    static let syntax = CommandSyntax(
        name: "requests", section: .observe,
        options: OptionSyntax.access + [
            .list("--status", "CODE", "Only this status or class, such as 429 or 5xx. Repeatable."),
            .value("--route", "ROUTE", "Only this route: its name, or else its host and path."),
            .value("--upstream", "NAME", "Only requests for this upstream."),
            .value("--consumer", "NAME", "Only requests of this consumer."),
            .value("--client", "IP", "Only requests from this address or network."),
            .value("--reason", "REASON", "Only failures for this reason, such as rate-limited."),
            .value("--id", "ID", "Only requests whose request ID or trace ID starts with ID."),
            .flag("--follow", "Keep printing requests, also successful ones, until ^C."),
            .value("--limit", "N", "Print the newest N failed requests. Default: \(defaultLimit)."),
            .flag("--queries", "Show query strings. Needs the role configure."), .format,
        ],
        summary: "Shows recent failed requests, or follows all requests.",
        details: """
            Each request comes with its route, its consumer, every attempt at a backend, and where its time went. Every \
            node keeps its latest failed requests in memory, and any node can report on all nodes. With --format json, \
            each request is one line.
            """,
        examples: [
            ("gwnode requests", "See why requests have failed"),
            ("gwnode requests --id 4bf92f35", "Find the request that a client complains about"),
            ("gwnode requests --follow --status 5xx --route orders", "Watch the errors of one route"),
        ])

    private static let defaultLimit = 20

    private let options: CommonOptions
    private let query: RequestQuery

    init(_ arguments: ParsedArguments) throws(UsageError) {
        var parameters = ["limit": "\(Self.defaultLimit)"]
        for name in RequestFilter.parameterNames + ["limit", "follow", "queries"] {
            if let value = arguments.value("--\(name)") { parameters[name] = value }
        }
        do throws(RequestQueryError) { query = try RequestQuery(parameters) } catch {
            throw UsageError("invalid --\(error.parameter); \(error.hint)")
        }
        options = try CommonOptions(arguments)
    }

    func run() throws(CommandError) {
        var nodes = try options.access.makeClient().nodes
        var previous = try fetch(query.parameters, from: &nodes)
        show(previous, after: nil)
        guard query.follows else {
            if previous.requests.isEmpty {
                let which = query.filter == (try? RequestFilter([:])) ? "" : " match"
                Terminal.writeNotice("no recent failed requests\(which); --follow also shows successful ones")
            }
            return
        }
        Terminal.writeNotice("following requests; ^C ends this")
        var parameters = query.parameters
        parameters["limit"] = "\(RequestQuery.limitRange.upperBound)"
        var isReachable = true
        while true {
            sleep(for: .milliseconds(250))
            parameters["after"] = previous.cursor
            do throws(CommandError) {
                let document = try fetch(parameters, from: &nodes)
                show(document, after: previous)
                (previous, isReachable) = (document, true)
            } catch {
                // Operators follow requests through restarts and failovers.
                guard error.code == .unreachable || error.code == .noQuorum else { throw error }
                if isReachable { error.lines.forEach(Terminal.writeError) }
                isReachable = false
            }
        }
    }

    /// Asks the first node that can answer, and moves it to the front, so that a follower waits only once for one that
    /// hangs.
    private func fetch(_ parameters: [String: String], from nodes: inout [ClusterAdminClient])
        throws(CommandError) -> RequestsDocument
    {
        let query = parameters.sorted { $0.key < $1.key }.map { "\($0.key)=\(PercentEncoding.encode($0.value))" }
        var failure = CommandError(
            .failure, "this command needs a newer version of gwnode on the node; upgrade it first")
        for index in nodes.indices {
            do throws(CommandError) {
                let document = try nodes[index].send(expecting: RequestsDocument.self, .get("/v1/requests", query))
                nodes.swapAt(0, index)
                return document
            } catch {
                if error.rejection == .noSuchPath { continue }
                guard error.code == .unreachable || error.code == .noQuorum else { throw error }
                failure = error
            }
        }
        throw failure
    }

    private func show(_ document: RequestsDocument, after previous: RequestsDocument?) {
        if document.missed > 0 {
            Terminal.writeNotice("up to \(document.missed) requests came too fast to be shown; use a narrower filter")
        }
        let isColoured = Terminal.isColoured
        let texts = document.requests.map { request in
            switch options.format {
            case .json: jsonLine(request) + "\n"
            case .table: RequestFormatter.text(request, coloured: isColoured)
            }
        }
        Terminal.write(texts.joined())
        for silent in document.unanswered where previous?.unanswered.contains(silent) != true {
            Terminal.writeNotice(printable("the requests of \(silent.node) are missing: \(silent.reason)"))
        }
    }
}
