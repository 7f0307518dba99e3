import Admin
import Model

/// Formats the output of `gwnode routes` for the terminal.
enum RouteListFormatter {
    static func table(_ document: RoutesDocument) -> TextTable {
        var table = TextTable(columns: [.left, .left, .left, .left, .left, .right, .right])
        table.add(["ROUTE", "PART", "MATCHES", "TO", "POLICIES", "REQUESTS", "REQ/S"].map { .init($0, .heading) })
        for route in document.routes {
            let name = route.part.map { PartName.unqualified(route.name, in: $0) } ?? route.name
            let matches = [list(route.hosts), list(route.paths), route.exact ? "exact" : nil, route.conditions]
            let policies = route.policies + route.auth.map { "auth:\($0)" } + route.rateLimits.map { "limit:\($0)" }
            let cells: [String] = [
                // The label of a route without a name only repeats what the route matches.
                name.contains(" ") ? "-" : name, route.part ?? PartName.main,
                matches.compactMap(\.self).joined(separator: " "),
                route.upstreams.isEmpty ? "(\(route.action))" : list(route.upstreams),
                policies.isEmpty ? "-" : policies.joined(separator: ","), "\(route.requests)",
                route.traffic.map { "\(Int($0.requestsPerSecond.rounded()))" } ?? "-",
            ]
            table.add(cells.map { .init($0) })
        }
        return table
    }

    private static func list(_ items: [String]) -> String {
        items.prefix(2).joined(separator: ",") + (items.count > 2 ? ",+\(items.count - 2)" : "")
    }
}
