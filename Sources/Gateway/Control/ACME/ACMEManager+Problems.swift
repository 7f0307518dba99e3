import Model
import Posix
import State

extension ACMEManager {
    package static let problemPrefix = "ACME: "

    /// Returns the problems that only the leader knows of. The failures of single names are in the replicated state.
    package func problems(_ inputs: ACMEInputs) -> [ClusterProblem] {
        var problems: [ClusterProblem] = []
        func add(_ subject: String, _ summary: String, effect: String) {
            problems.append(
                ClusterProblem(
                    Self.problemPrefix + subject, .warning,
                    summary: summary.shortenedKeepingLinks(toBytes: ClusterProblem.Limit.textBytes), effect: effect,
                    since: inputs.wallTime))
        }
        for (directory, server) in servers.sorted(by: { $0.key < $1.key }) {
            if let pause = server.pause, server.isPaused(inputs), !server.queue.isEmpty {
                add(
                    "server \(directory)",
                    "orders at \(directory) pause for \(Int(pause.time.length.seconds)) s: \(pause.cause)",
                    effect: "other names wait for their certificates; \(pause.cause.hint)")
            }
            if let problem = server.contactProblem {
                add(
                    "contact at \(directory)", "\(directory) did not accept acme.email: \(problem)",
                    effect: "the CA's notices go to the previous address")
            }
        }
        for (directory, failure) in renewalInfo.failures where servers[directory] != nil {
            add(
                "renewal information of \(directory)", "no renewal information from \(directory): \(failure)",
                effect: "certificates are renewed at the known times, even if the CA plans to revoke them earlier")
        }
        if namesOverHourlyLimit > 0 {
            add(
                "orders per hour", "the limit of orders per hour is reached",
                effect:
                    "\(counted(namesOverHourlyLimit, "certificate")) will be ordered later; acme.ordersPerHour sets the limit"
            )
        }
        if namesOverLimit > 0 {
            let advice =
                inputs.level < .third
                ? "set acme.ordersPerHour, which raises the feature level and this limit" : "use wildcards"
            add(
                "names", "only the first \(names.count) names get certificates",
                effect: "the HTTPS clients of \(counted(namesOverLimit, "name")) get no valid certificate; \(advice)")
            problems[problems.count - 1].severity = .degraded
        }
        if let (record, failure) = recordRemover.failures.min(by: { $0.key.value < $1.key.value }) {
            add(
                "TXT records", "cannot remove the TXT record \(record.value) of \(record.name): \(failure.reason)",
                effect: "\(counted(recordRemover.failures.count, "record")) left in the zone; gwnode retries for a day")
        }
        return problems
    }
}
