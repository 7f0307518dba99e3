import Posix

/// The settings of the provider `routed`, which leaves it to a routing daemon to announce the virtual addresses.
package struct RoutedSettings: Equatable, Sendable {
    package static let interface = "lo"
    package static let defaultConvergenceTime = Nanoseconds.seconds(1)

    /// The longest time that the routers need to act on an announcement or a withdrawal.
    package var convergenceTime: Nanoseconds
    /// Whether a machine without a BGP connection is unfit to hold addresses.
    package var requiresBGP: Bool

    package init(convergenceTime: Nanoseconds = Self.defaultConvergenceTime, requiresBGP: Bool = true) {
        self.convergenceTime = convergenceTime
        self.requiresBGP = requiresBGP
    }
}
