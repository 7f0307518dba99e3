import COpenSSL

/// A memory BIO that all TLS connections of one thread use in turn, so that an idle connection holds no buffer.
public final class SharedBIO {
    private let state: UnsafeMutablePointer<gw_bio_buffers>
    let raw: OpaquePointer

    // The BIO method is never freed; it lives as long as the process.
    private nonisolated(unsafe) static let method = gw_shared_bio_method()

    /// Creates a BIO that buffers up to `capacity` bytes between calls of `clearOutput`. Writing more breaks the
    /// connection.
    public init(capacity: Int) throws(TLSError) {
        state = .allocate(capacity: 1)
        let output = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
        state.initialize(
            to: gw_bio_buffers(input: nil, input_count: 0, output: output, output_count: 0, output_capacity: capacity))
        guard let method = Self.method, let raw = gw_shared_bio_new(method, state) else {
            output.deallocate()
            state.deallocate()
            throw .fromErrorQueue("cannot set up TLS")
        }
        self.raw = raw
    }

    deinit {
        BIO_free(raw)
        state.pointee.output.deallocate()
        state.deallocate()
    }

    /// Sets the ciphertext that the next connection reads. The bytes are not copied and must stay valid until they are
    /// consumed.
    @inline(__always)
    public func setInput(_ bytes: UnsafeRawBufferPointer) {
        state.pointee.input = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
        state.pointee.input_count = bytes.count
    }

    @inline(__always)
    public var isInputConsumed: Bool { state.pointee.input_count == 0 }

    /// The part of the input that OpenSSL has not read.
    public var remainingInput: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: state.pointee.input, count: state.pointee.input_count)
    }

    /// The whole output buffer, for records that are sealed without libssl.
    @inline(__always)
    public var outputSpace: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: state.pointee.output, count: state.pointee.output_capacity)
    }

    @inline(__always)
    public var output: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: state.pointee.output, count: state.pointee.output_count)
    }

    @inline(__always)
    public func clearOutput() { state.pointee.output_count = 0 }
}
