import Admin
import HTTP
import Model
import Node
import Posix

enum RequestsCommand {
    static let defaultLimit = 20
    private static let pollInterval = Nanoseconds.milliseconds(250)

    static func run(_ client: ClusterAdminClient, _ format: OutputFormat, _ query: RequestQuery) throws(CommandError)
        -> ExitCode
    {
        var nodes = client.nodes
        var previous = try fetch(query.parameters, from: &nodes)
        show(previous, format, after: nil)
        guard query.follows else {
            if previous.requests.isEmpty {
                let which = query.filter == (try? RequestFilter([:])) ? "" : " match"
                Terminal.writeNotice("no recent failed requests\(which); --follow also shows successful ones")
            }
            return .success
        }
        Terminal.writeNotice("following requests; ^C ends this")
        var parameters = query.parameters
        parameters["limit"] = "\(RequestQuery.limitRange.upperBound)"
        var isReachable = true
        while true {
            sleep(for: pollInterval)
            parameters["after"] = previous.cursor
            do throws(CommandError) {
                let document = try fetch(parameters, from: &nodes)
                show(document, format, after: previous)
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
    private static func fetch(_ parameters: [String: String], from nodes: inout [ClusterAdminClient])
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
                if error.lines.contains(where: { $0.contains("no such path") }) { continue }
                guard error.code == .unreachable || error.code == .noQuorum else { throw error }
                failure = error
            }
        }
        throw failure
    }

    private static func show(_ document: RequestsDocument, _ format: OutputFormat, after previous: RequestsDocument?) {
        if document.missed > 0 {
            Terminal.writeNotice("up to \(document.missed) requests came too fast to be shown; use a narrower filter")
        }
        let isColoured = Terminal.isColoured
        let texts = document.requests.map { request in
            switch format {
            case .json: EventsCommand.jsonLine(request) + "\n"
            case .table: RequestFormatter.text(request, coloured: isColoured)
            }
        }
        Terminal.write(texts.joined())
        for silent in document.unanswered where previous?.unanswered.contains(silent) != true {
            Terminal.writeNotice(printable("the requests of \(silent.node) are missing: \(silent.reason)"))
        }
    }
}
