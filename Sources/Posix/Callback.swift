/// A closure that can be kept in a `Lock`.
///
/// A bare closure there gains reabstraction thunks with each access, until calling it overflows the stack.
public struct Callback<Function: Sendable>: Sendable {
    public let call: Function

    public init(_ call: Function) { self.call = call }
}
