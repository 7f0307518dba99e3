import Model
import State

extension ClusterStatusInputs {
    func kubernetesDocuments(of upstream: Upstream) -> [StatusDocument.KubernetesService]? {
        if upstream.kubernetes.isEmpty { return nil }
        return upstream.kubernetes.map { entry in
            let key = KubernetesBackendKey(upstream: upstream.name, service: entry.service)
            return .init(service: entry.service.description, endpoints: state.kubernetesEndpoints[key]?.count)
        }
    }
}
