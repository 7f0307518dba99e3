import Model
import Posix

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
            var isValid = true
            for conflict in RouteConflict.find(in: routes) {
                reader.inside(index: conflict.second) { reader in
                    let problem = conflict.problem(firstOnLine: reader.line(at: elements[conflict.first].offset))
                    reader.report(at: elements[conflict.second].offset, problem.message, problem.hint)
                    isValid = false
                }
            }
            for (first, second) in RouteConflict.differingInEncoding(in: routes) {
                let line: Int = reader.line(at: elements[first].offset)
                reader.inside(index: second) { reader in
                    reader.report(
                        as: .unsafeSetting, at: elements[second].offset,
                        "route \(routes[second].label) has the path of an earlier one in another encoding, so their order decides",
                        "list both spellings in the path of the route on line \(line)")
                }
            }
            return isValid ? routes : nil
        }
    }()
}
