public struct HeaderField: Sendable {
    public var name: HeadByteRange
    /// The field value without leading and trailing whitespace.
    public var value: HeadByteRange
    public var known: KnownField

    public init(name: HeadByteRange, value: HeadByteRange, known: KnownField) {
        self.name = name
        self.value = value
        self.known = known
    }
}

/// Storage for the parsed fields and the normalized path of one head. Each worker allocates one table, and every parse
/// overwrites it.
public struct HeaderFieldTable: ~Copyable {
    private let base: UnsafeMutablePointer<HeaderField>
    /// The buffer for the normalized path. It fits any path, even if every byte needs percent-encoding. Pages that no
    /// path reaches are never touched.
    public let normalizedPath: UnsafeMutableRawBufferPointer
    /// Scratch space for the path as a backend might interpret it. It has the same size as `normalizedPath`.
    public let interpretedPath: UnsafeMutableRawBufferPointer

    public init() {
        base = .allocate(capacity: HeadLimits.maximumFields)
        normalizedPath = .allocate(byteCount: PathNormalizer.maxExpansion * HeadLimits.maximumBytes, alignment: 1)
        interpretedPath = .allocate(byteCount: normalizedPath.count, alignment: 1)
    }

    deinit {
        base.deallocate()
        normalizedPath.deallocate()
        interpretedPath.deallocate()
    }

    public subscript(index: Int) -> HeaderField {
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
    public func drop(_ index: Int) { self[index].known = .dropped }

    /// Runs `body`, and then undoes its drops among the first `count` fields.
    @inline(__always)
    public func restoringAfterward<Result>(count: Int, _ body: () -> Result) -> Result {
        withUnsafeTemporaryAllocation(of: KnownField.self, capacity: HeadLimits.maximumFields) { saved in
            for index in 0..<count { saved.initializeElement(at: index, to: self[index].known) }
            defer { for index in 0..<count { self[index].known = saved[index] } }
            return body()
        }
    }
}
