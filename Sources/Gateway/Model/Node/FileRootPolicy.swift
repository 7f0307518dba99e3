import TLS

/// The directories from which a node serves files. They are in the node file, because whoever may change the gateway
/// file could otherwise publish any file that the node can read.
package struct FileRootPolicy: Equatable, Sendable {
    /// The absolute paths in or below which a route's root must lie.
    package var allowed: [String]
    /// The paths of the node's own data, keys, gateway file and access log. No root may contain one or lie within one.
    package var secrets: [String]

    package init(allowed: [String] = FileRootPolicy.defaultAllowed, secrets: [String] = []) {
        self.allowed = allowed
        self.secrets = secrets
    }

    package static let defaultAllowed = ["/srv", "/var/www"]

    /// Whether `root` is allowed as it is written. Its symbolic links may still lead elsewhere.
    package func allows(_ root: String) -> Bool { allowed.contains { Self.path(root, relativeTo: $0) != nil } }

    /// Whether one of two absolute paths is or contains the other.
    package static func overlap(_ first: String, _ second: String) -> Bool {
        path(first, relativeTo: second) != nil || path(second, relativeTo: first) != nil
    }

    /// Returns the part of `path` below `directory`, which is empty for the directory itself, or nil if it lies
    /// elsewhere. Both paths must be absolute and normalized.
    package static func path(_ path: String, relativeTo directory: String) -> [UInt8]? {
        let slash = UInt8(ascii: "/")
        let (inner, outer) = (path.utf8.split(separator: slash), directory.utf8.split(separator: slash))
        guard inner.starts(with: outer, by: { $0.elementsEqual($1) }) else { return nil }
        return Array(inner.dropFirst(outer.count).joined(separator: [slash]))
    }
}

extension NodeConfiguration {
    package var fileRootPolicy: FileRootPolicy {
        let log: String? = if case .file(let path) = accessLog?.destination { path } else { nil }
        return FileRootPolicy(
            allowed: fileRoots,
            secrets: [dataDirectory, adminToken, encryptionKey, certificate?.key, remoteAdmin?.key, gatewayFile, log]
                .compactMap(\.self))
    }
}
