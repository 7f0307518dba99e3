import CLinux

/// Works like `assert`, but is also checked in optimized builds if `GWNODE_ASSERTIONS` is set, so that tests run the
/// assertions in the shipped binary. Without the variable, the cost is a few instructions and a predictable branch.
@inlinable @inline(__always)
public func assertInvariant(
    _ condition: @autoclosure () -> Bool, _ message: @autoclosure () -> String, file: StaticString = #fileID,
    line: UInt = #line
) {
    if _isDebugAssertConfiguration() || _slowPath(clinux_assertions_enabled()) {
        checkInvariant(condition, message, file: file, line: line)
    }
}

/// The slow path of `assertInvariant`. It is never inlined, so that conditions and messages do not bloat the request
/// path.
@usableFromInline @inline(never)
func checkInvariant(_ condition: () -> Bool, _ message: () -> String, file: StaticString, line: UInt) {
    if !condition() { fatalError(message(), file: file, line: line) }
}

/// Whether the product's modules are optimized. Tests cannot tell from their own build settings, because they are never
/// optimized and are linked against either kind of build.
@inline(never)
public var isOptimizedBuild: Bool { !_isDebugAssertConfiguration() }
