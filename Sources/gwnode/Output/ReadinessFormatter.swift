import Admin
import Posix

/// Formats whether each node could serve each virtual address now.
enum ReadinessFormatter {
    private static let maxListedAddresses: Int = 2

    static func lines(_ status: StatusDocument, coloured: Bool) -> [String] {
        if status.readiness.isEmpty { return [] }
        var table: TextTable = TextTable(columns: [.left, .left, .left, .left, .left])
        table.add(["NODE", "ADDRESSES", "READY", "PORTS", "CONDITIONS"].map { .init($0, .heading) })
        for row in status.readiness {
            guard let node = status.nodes.first(where: { $0.id == row.node }) else { continue }
            table.add([
                .init(node.name), .init(list(row.addresses)), .init(row.ready ? "yes" : "no", row.ready ? .good : .bad),
                .init(node.clientPorts ?? "-"),
                .init(row.reasons.isEmpty ? "-" : printable(row.reasons.joined(separator: "; "))),
            ])
        }
        return table.lines(coloured: coloured) + [""]
    }

    private static func list(_ addresses: [String]?) -> String {
        guard let addresses else { return "all" }
        let more: Int = addresses.count - maxListedAddresses
        return addresses.prefix(maxListedAddresses).joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }
}
