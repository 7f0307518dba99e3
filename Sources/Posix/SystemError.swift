import Glibc

/// A failed system call: the operation, the object that it acted on, and the errno value.
public struct SystemError: Error, Equatable, Sendable, CustomStringConvertible {
    public let operation: String
    public let subject: String
    public let code: Int32

    public init(_ operation: String, _ subject: String = "", code: Int32 = errno) {
        self.operation = operation
        self.subject = subject
        self.code = code
    }

    /// The error code for a path that is not a regular file. There is no errno value for this, so it reuses one that
    /// only drivers for removable media return.
    public static let notRegularFile = EMEDIUMTYPE

    public static func message(for code: Int32) -> String {
        code == notRegularFile ? "Not a regular file" : String(cString: strerror(code))
    }

    public var description: String {
        let context = subject.isEmpty ? operation : "\(operation) \(subject)"
        return "\(context): \(SystemError.message(for: code))"
    }
}

@inlinable @inline(__always)
public func retryingOnInterrupt<Result: FixedWidthInteger & SignedInteger>(_ call: () -> Result) -> Result {
    while true {
        let result = call()
        if result != -1 || errno != EINTR { return result }
    }
}
