import HTTP
import Model
import Posix

extension SchemaField where Value == KubernetesServicePort {
    static var kubernetesService: SchemaField {
        let expected = "namespace/service:port, such as \"shop/orders:http\""
        let service = Schema<KubernetesServicePort>.text(expected) { text throws(SchemaValueError) in
            guard let service = KubernetesServicePort(text) else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is not a port of a Kubernetes Service", hint: "use \(expected)")
            }
            return service
        }
        return .required(
            "kubernetes", service.distinct(), parts: .within([.namespaces, .backends]),
            "Kubernetes Service to use instead of address. Each ready endpoint becomes a backend. The port is a name "
                + "or number of the Service, and is optional if it has only one."
        ).example("\"shop/orders:http\"")
    }
}

extension Schema where Value == String {
    static var kubernetesNamespace: Schema {
        let expected = "a namespace such as \"shop\""
        return text(expected) { text throws(SchemaValueError) in
            guard KubernetesServicePort.isLabel(text[...]) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a namespace", hint: "use \(expected)")
            }
            return text
        }
    }

    fileprivate static var contextName: Schema { text("the name of a context") { $0 } }
}

extension Schema where Value == Upstream {
    /// Lengthens the default interval of health checks if all backends come from Kubernetes, which probes its pods
    /// itself and may have thousands.
    var withKubernetesDefaults: Schema {
        Schema(shape, write: write) { node, reader in
            guard var upstream = read(node, &reader) else { return nil }
            if node["health"] == nil, !upstream.kubernetes.isEmpty, upstream.backends.isEmpty, upstream.names.isEmpty {
                upstream.health?.interval = .seconds(10)
                // A new pod can be ready before the network reaches it, and must not wait for two more checks.
                upstream.health?.rise = 1
            }
            return upstream
        }
    }
}

extension SchemaField where Value == KubeconfigSettings? {
    static var kubernetes: SchemaField {
        let path = SchemaField<String>.required(
            "kubeconfig", .filePath, parts: .refused, "Kubeconfig file, in YAML or JSON.")
        let context = SchemaField<String?>.optional(
            "context", .contextName, parts: .refused, "Context to use. Default: the file's current-context.")
        let settings = Schema<KubeconfigSettings>.object(
            path.example("\"/etc/gwnode/kubeconfig\""), context.example("\"production\""), make: KubeconfigSettings.init
        )
        return .optional(
            "kubernetes", settings, parts: .refused,
            "Access to the Kubernetes API, for backends from Services. Default: the service account of the node's pod."
        ).example("{ kubeconfig: \"/etc/gwnode/kubeconfig\" }")
    }
}
