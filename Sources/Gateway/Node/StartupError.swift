import Posix

/// The reason why a node could not start, as a one-line message with a hint on how to fix it.
package struct StartupError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }

    package static func wrap<Value: ~Copyable>(_ body: () throws(SystemError) -> Value) throws(StartupError) -> Value {
        do throws(SystemError) { return try body() } catch { throw StartupError("\(error); \(error.hint)") }
    }
}
