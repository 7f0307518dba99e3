import Admin
import Model
import Posix

/// The text that the demo prints once it is up: a tour of commands to paste in order, and the addresses of all
/// processes.
enum DemoBanner {
    private struct TourStep {
        var description: String
        var command: String
    }

    /// Returns the demo's welcome text.
    ///
    /// - Parameter program: The shell command that runs this binary.
    static func text(
        _ layout: DemoPortsAndPaths, _ processes: DemoProcesses, _ status: StatusDocument, program: String
    ) -> String {
        let address = layout.virtualAddress
        let leader = (1...DemoPortsAndPaths.nodeCount).first { UInt64($0) == status.leader } ?? 1
        let steps = tour(layout, leader: leader, pid: processes.pid("gw\(leader)"), program).enumerated()
        let follower = leader == 1 ? 2 : 1
        return """

            Three nodes share the virtual address \(address). gw\(leader) is the leader and holds it.

            Dashboard: http://\(layout.admin(follower))/

            Try this in another terminal:

            \(steps.map { "  \($0 + 1). \($1.description)\n       \($1.command)" }.joined(separator: "\n"))

            Killed processes restart after \(DemoProcesses.restartDelay.count / 1_000_000_000) seconds.

            \(processTable(layout, processes))

            Events appear below. Press ^C to stop everything.

            """
    }

    private static func tour(_ layout: DemoPortsAndPaths, leader: Int, pid: Int32?, _ program: String) -> [TourStep] {
        let curl = "curl http://\(layout.virtualAddress)/"
        let admins = layout.admins.map(\.description).joined(separator: ",")
        let isFoundByDefault: Bool =
            layout.basePort == DemoPortsAndPaths.defaultBasePort && AdminClientOptions.socketOfService == nil
        let preparation = TourStep(
            description: "Set the addresses of the nodes.", command: "export GWNODE_ADMIN=\(admins)")
        return (isFoundByDefault ? [] : [preparation]) + [
            TourStep(description: "Send a few requests. The backends take turns.", command: curl),
            TourStep(description: "Show the nodes, and which one holds the address.", command: "\(program) status"),
            TourStep(
                description:
                    "Kill the leader, gw\(leader). Half a second later, another node answers on the same address.",
                command: "kill -9 \(pid ?? 0); sleep 0.5; \(curl)"),
            TourStep(description: "Show what happened.", command: "\(program) events"),
            TourStep(
                description: "Kill the leader five times and measure the failover.",
                command: "\(program) drill --kind kill"),
            TourStep(
                description: "Call the API with a key. Without one you get 401, and if you are too fast, 429.",
                command: "curl -i -H 'apikey: \(DemoTraffic.Consumer.guest.key)' http://\(layout.virtualAddress)/api"),
            TourStep(
                description: "Drain a backend. No request is lost.",
                command: "\(program) backend drain default \(layout.backend(1))"),
        ]
    }

    private static func processTable(_ layout: DemoPortsAndPaths, _ processes: DemoProcesses) -> String {
        var table = TextTable(columns: [.left, .left, .left, .left])
        func add(_ title: String, _ address: SocketAddress, _ details: String) {
            let pid = processes.pid(title).map { "pid \($0)" } ?? ""
            table.add([title, pid, "http://\(address)/", details].map { TextTable.Cell($0) })
        }
        for node in 1...DemoPortsAndPaths.nodeCount {
            add("gw\(node)", layout.proxy(node), "admin API \(layout.admin(node))")
        }
        for number in 1...DemoPortsAndPaths.backendCount { add("b\(number)", layout.backend(number), "sample backend") }
        let lines = table.lines(coloured: false) + ["Logs, files and data: \(layout.directory)"]
        return lines.map { "  \($0)" }.joined(separator: "\n")
    }
}
