/// The settings of the `exec` provider, which runs an operator's command to claim and release virtual addresses.
package struct AddressHookSettings: Equatable, Sendable {
    /// The path of the operator's command that claims and releases virtual addresses. A relative path in the node file
    /// has already been resolved against that file's directory.
    package var command: String
    package var limits: HookStateMachine.Limits

    package init(command: String, limits: HookStateMachine.Limits) {
        self.command = command
        self.limits = limits
    }
}
