import Admin
import Posix

extension ClusterStatusFormatter {
    /// Returns a line for each Kubernetes Service, and one for each upstream whose backends the table has left out.
    static func kubernetesServices(_ upstreams: [StatusDocument.Upstream], isComplete: Bool, limit: Int) -> [String] {
        let lines = upstreams.flatMap { upstream in
            let services = (upstream.kubernetes ?? []).map { entry in
                "Service \(entry.service) of \(upstream.name): "
                    + (entry.endpoints.map { counted($0, "endpoint") } ?? "not listed yet")
            }
            let hidden = isComplete ? 0 : upstream.backends.count - upstream.compactBackends.count
            return services + (hidden > 0 ? ["`gwnode backend list` shows \(hidden) more of \(upstream.name)"] : [])
        }
        return lines.isEmpty ? [] : lines.flatMap { HelpText.wrappedLines(of: $0, width: limit) } + [""]
    }
}

extension StatusDocument.Upstream {
    private static let maxKubernetesRows = 20

    /// The backends for the short status. A Service can have thousands, so those that need attention come first.
    var compactBackends: [StatusDocument.Backend] {
        guard kubernetes != nil, backends.count > Self.maxKubernetesRows else { return backends }
        return Array((backends.filter { !$0.isUsable } + backends.filter(\.isUsable)).prefix(Self.maxKubernetesRows))
    }
}
