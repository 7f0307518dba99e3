/// The settings of the routes that lead from a frontend to a backend.
struct HAProxyRouteSettings {
    let frontend: ProxySection
    let backend: ProxySection

    var members: Members { ["retryPolicy": retryPolicy, "compression": compression] }

    private var retryPolicy: Setting? {
        guard let line = backend.last("retry-on")?.used() else { return nil }
        var statuses = line.arguments.compactMap { Int($0) }
        if line.arguments.contains("all-retryable-errors") { statuses += [500, 502, 503, 504] }
        if !line.arguments.allSatisfy({ $0.isOne(of: "none conn-failure 0rtt-rejected") }) {
            line.report("a POST or PATCH that a server may have seen is not retried, nor is a timeout or a 4xx status")
        }
        return ["statuses": .list(statuses.filter { $0 >= 500 }.distinct.map(Setting.number))]
    }

    private var compression: Setting? {
        guard compressionValues("algo").contains(where: { $0 != "identity" }) else { return nil }
        let types = compressionValues("type").map { type in
            let name = type.prefix { $0 != ";" && $0 != "," }.lowercased()
            // HAProxy compares only the start of a type.
            return name.hasSuffix("/") ? name + "*" : name
        }
        guard let list = Setting.texts(types.filter { $0.contains("/") }.distinct) else { return true }
        return ["types": list]
    }

    private func compressionValues(_ keyword: String) -> [String] {
        let names = ["compression \(keyword)", "compression \(keyword)-res"]
        let own = backend.all(names)
        return (own.isEmpty ? frontend.all(names) : own).flatMap { $0.used().arguments }
    }
}
