import CLinux

extension Slice<UnsafeRawBufferPointer> {
    @inlinable package func read<Value: BitwiseCopyable>(_ type: Value.Type) -> Value? {
        guard count >= MemoryLayout<Value>.size else { return nil }
        return UnsafeRawBufferPointer(rebasing: self).loadUnaligned(as: type)
    }

    /// Returns the value of the first netlink attribute of this type.
    package func attribute(_ type: UInt32) -> Slice<UnsafeRawBufferPointer>? {
        var remaining = self
        while let attribute = remaining.read(rtattr.self), Int(attribute.rta_len) >= MemoryLayout<rtattr>.size {
            if attribute.rta_type == type {
                return remaining.prefix(Int(attribute.rta_len)).dropFirst(MemoryLayout<rtattr>.size)
            }
            remaining = remaining.dropFirst(netlinkAligned(Int(attribute.rta_len)))
        }
        return nil
    }
}
