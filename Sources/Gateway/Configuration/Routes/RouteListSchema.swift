import Model

extension Schema where Value == [Route] {
    static let routes = {
        let list = array(of: .route, count: 0...GatewayConfiguration.Limit.routes)
        return Schema(list.shape, write: list.write) { node, reader in
            guard let routes = list.read(node, &reader), case .array(let elements) = node.content else { return nil }
            let pairCount = routes.reduce(0) { $0 + $1.hosts.count * $1.paths.count }
            guard pairCount <= GatewayConfiguration.Limit.hostPathPairs else {
                reader.report(
                    at: node.offset, "found \(pairCount) pairs of host and path",
                    "use at most \(GatewayConfiguration.Limit.hostPathPairs)")
                return nil
            }
            let conflicts = RouteConflict.find(in: routes)
            for conflict in conflicts {
                let line = reader.line(at: elements[conflict.first].offset)
                reader.inside(index: conflict.second) {
                    $0.report(
                        at: elements[conflict.second].offset, conflict.message(firstOnLine: line),
                        conflict.hint(firstOnLine: line))
                }
            }
            return conflicts.isEmpty ? routes : nil
        }
    }()
}
