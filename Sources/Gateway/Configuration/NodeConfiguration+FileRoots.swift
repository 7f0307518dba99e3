import Model
import Posix

extension NodeConfiguration {
    /// Returns the roots that this node refuses, as far as their spelling shows it. Each is formatted as `path:
    /// problem; hint`.
    package func refusedFileRoots(of gateway: GatewayConfiguration) -> [String] {
        let policy = fileRootPolicy
        let secrets = policy.secrets.filter { $0.hasPrefix("/") && !$0.split(separator: "/").contains("..") }
        return gateway.fileRoots.keys.sorted().compactMap { root in
            guard policy.allows(root) else {
                return "fileRoots: \(node.name) serves no files from \(root); add it to fileRoots in the node file"
            }
            return secrets.first { FileRootPolicy.overlap(root, $0) }.map { secret in
                "routes: \(node.name) serves no files from \(root), because that would publish its \(secret); "
                    + "keep the two in separate directories"
            }
        }
    }
}
