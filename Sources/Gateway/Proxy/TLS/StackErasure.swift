import Glibc

/// Runs `body`, and then overwrites the stack that it has used, where the compiler leaves copies of the keys.
func erasingStack<Result>(_ body: () -> Result) -> Result {
    defer { eraseStack() }
    return runInOwnFrame(body)
}

@inline(never)
private func runInOwnFrame<Result>(_ body: () -> Result) -> Result { body() }

@inline(never)
private func eraseStack() {
    var area = InlineArray<4096, UInt64>(repeating: 0)
    withUnsafeMutableBytes(of: &area) { explicit_bzero($0.baseAddress!, $0.count) }
}
