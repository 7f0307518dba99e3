/// Where a node finds the address of the Kubernetes API and its credentials.
package struct KubeconfigSettings: Equatable, Sendable {
    package var path: String
    /// The context to use, or nil for the file's `current-context`.
    package var context: String?

    package init(path: String, context: String? = nil) {
        self.path = path
        self.context = context
    }
}
