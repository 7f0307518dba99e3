extension Schema where Value == [Route] {
    static let routes = {
        let list = array(of: .route, count: 0...GatewayConfiguration.Limit.routes)
        return Schema(list.shape, write: list.write) { node, reader in
            guard let routes = list.read(node, &reader), case .array(let elements) = node.content else { return nil }
            let places = routes.reduce(0) { $0 + $1.hosts.count * $1.paths.count }
            guard places <= GatewayConfiguration.Limit.places else {
                reader.report(
                    at: node.offset, "found \(places) pairs of host and path",
                    "use at most \(GatewayConfiguration.Limit.places)")
                return nil
            }
            let ties = RouteConflict.find(in: routes)
            for tie in ties {
                let line = reader.line(at: elements[tie.first].offset)
                reader.inside(index: tie.second) {
                    $0.report(
                        at: elements[tie.second].offset, tie.wrong(firstOnLine: line), tie.right(firstOnLine: line))
                }
            }
            return ties.isEmpty ? routes : nil
        }
    }()
}
