/// The command of the provider `exec`.
package struct AddressHook: Equatable, Sendable {
    /// Resolved against the directory of the node file, if it was relative there.
    package var command: String
    package var limits: HookSequence.Limits

    package init(command: String, limits: HookSequence.Limits) {
        self.command = command
        self.limits = limits
    }
}
