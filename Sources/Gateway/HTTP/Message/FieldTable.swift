package struct HeaderField: Sendable {
    package var name: ByteSlice
    /// The field value without leading and trailing whitespace.
    package var value: ByteSlice
    package var known: KnownField

    package init(name: ByteSlice, value: ByteSlice, known: KnownField) {
        self.name = name
        self.value = value
        self.known = known
    }
}

/// Storage for the parsed fields and the normalized path of one head. Each worker allocates one table, and every parse
/// overwrites it.
package struct FieldTable: ~Copyable {
    private let base: UnsafeMutablePointer<HeaderField>
    /// The buffer for the normalized path. It fits any path, even if every byte needs percent-encoding. Pages that no
    /// path reaches are never touched.
    package let normalizedPath: UnsafeMutableRawBufferPointer
    /// Scratch space for the path as a backend might interpret it. It has the same size as `normalizedPath`.
    package let interpretedPath: UnsafeMutableRawBufferPointer

    package init() {
        base = .allocate(capacity: HeadLimits.maximumFields)
        normalizedPath = .allocate(byteCount: PathNormalizer.maxExpansion * HeadLimits.maximumBytes, alignment: 1)
        interpretedPath = .allocate(byteCount: normalizedPath.count, alignment: 1)
    }

    deinit {
        base.deallocate()
        normalizedPath.deallocate()
        interpretedPath.deallocate()
    }

    package subscript(index: Int) -> HeaderField {
        get {
            precondition(index >= 0 && index < HeadLimits.maximumFields, "field index \(index) is outside the table")
            return base[index]
        }
        nonmutating set {
            precondition(index >= 0 && index < HeadLimits.maximumFields, "field index \(index) is outside the table")
            (base + index).initialize(to: newValue)
        }
    }

    /// Marks the field at `index` so that it is not forwarded.
    package func drop(_ index: Int) { self[index].known = .dropped }
}
