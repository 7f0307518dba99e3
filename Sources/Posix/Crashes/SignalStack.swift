import Glibc

/// Runs `body` with an alternate stack for the thread's signal handlers, so that a stack overflow can be reported.
public func withSignalStack<Value>(_ body: () -> Value) -> Value {
    // This holds two nested signal frames, which take 11 KiB each on processors with AMX, and the unwinder.
    let size: Int = 64 << 10
    let memory = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 16)
    var stack = stack_t(ss_sp: memory, ss_flags: 0, ss_size: size)
    var previous = stack_t()
    sigaltstack(&stack, &previous)
    defer {
        sigaltstack(&previous, nil)
        memory.deallocate()
    }
    return body()
}
