/// A reason why the Kubernetes API cannot be used, with what to do about it. It never contains a credential.
package struct KubernetesError: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
