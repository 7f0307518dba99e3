import CLinux

private let cacheLineBytes: Int = 64

/// Starts loading memory into the processor's cache, so that its misses overlap instead of following each other.
@inline(__always)
func prefetch(_ start: UnsafeRawPointer?, cacheLines: Int = 1) {
    guard let start else { return }
    for line in 0..<cacheLines { clinux_prefetch(start + line &* cacheLineBytes) }
}

@inline(__always)
func prefetch<Value>(whole value: UnsafeMutablePointer<Value>?) {
    // A value rarely starts on a line's boundary.
    prefetch(UnsafeRawPointer(value), cacheLines: MemoryLayout<Value>.size / cacheLineBytes + 2)
}
