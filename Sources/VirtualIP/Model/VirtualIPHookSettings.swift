import Posix

/// The settings of the `exec` provider, which runs an operator's command to claim and release virtual addresses.
package struct VirtualIPHookSettings: Equatable, Sendable {
    package struct Limits: Equatable, Sendable {
        package var timeout: Nanoseconds
        /// The delay between two `status` calls of the hook command, which verify that this node still has the virtual
        /// address.
        package var statusInterval: Nanoseconds
        package var releaseRetryInterval = Nanoseconds.seconds(1)
        /// How long after a claim `status` may still report the previous state, as the reads of a cloud's API do.
        package var settleTime: Nanoseconds = .zero
        /// Whether an address stays on this node until another one has claimed it.
        package var claimsFirst: Bool = false
        /// Whether the addresses of a leader stay for a moment after its lease has lapsed, since it usually resumes.
        package var toleratesLapses: Bool = false

        package init(timeout: Nanoseconds, statusInterval: Nanoseconds) {
            self.timeout = timeout
            self.statusInterval = statusInterval
        }
    }

    /// The path of the operator's command that claims and releases virtual addresses. A relative path in the node file
    /// has already been resolved against that file's directory.
    package var command: String
    package var limits: Limits

    package init(command: String, limits: Limits) {
        self.command = command
        self.limits = limits
    }
}
