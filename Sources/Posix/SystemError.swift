import Glibc

/// A failed system call: the operation, the object that it acted on, and the errno value.
package struct SystemError: Error, Equatable, Sendable, CustomStringConvertible {
    package let operation: String
    package let subject: String
    package let code: Int32

    package init(_ operation: String, _ subject: String = "", code: Int32 = errno) {
        self.operation = operation
        self.subject = subject
        self.code = code
    }

    /// The error code for a path that is not a regular file. There is no errno value for this, so it reuses one that
    /// only drivers for removable media return.
    package static let notRegularFile = EMEDIUMTYPE

    package static func message(for code: Int32) -> String {
        code == notRegularFile ? "Not a regular file" : String(cString: strerror(code))
    }

    package var description: String {
        let context = subject.isEmpty ? operation : "\(operation) \(subject)"
        return "\(context): \(SystemError.message(for: code))"
    }
}

@inlinable @inline(__always)
package func retryingOnInterrupt<Result: FixedWidthInteger & SignedInteger>(_ call: () -> Result) -> Result {
    while true {
        let result = call()
        if result != -1 || errno != EINTR { return result }
    }
}
