/// The settings of the `exec` provider, which runs an operator's command to claim and release virtual addresses.
package struct VirtualIPHookSettings: Equatable, Sendable {
    /// The path of the operator's command that claims and releases virtual addresses. A relative path in the node file
    /// has already been resolved against that file's directory.
    package var command: String
    package var limits: VirtualIPHookStateMachine.Limits

    package init(command: String, limits: VirtualIPHookStateMachine.Limits) {
        self.command = command
        self.limits = limits
    }
}
