import Posix

/// What a backend says of connections that nobody uses: `Keep-Alive: timeout=5, max=100`.
enum KeepAliveField {
    /// For which its connections can be kept, nil where it says nothing. A request that meets the backend's end of the
    /// connection may be lost, so it is a second less than announced, or half of it.
    static func time(
        _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, count: Int
    ) -> Nanoseconds? {
        for index in 0..<count where fields[index].known == .keepAlive {
            if let seconds = timeout(source.bytes, fields[index].value) {
                let announced = Nanoseconds.seconds(seconds)
                return announced - min(.seconds(1), announced / 2)
            }
        }
        return nil
    }

    private static func timeout(_ bytes: RawSpan, _ value: ByteSlice) -> UInt64? {
        var position = value.start
        while let element = ListElements.next(bytes, at: &position, to: value.end) {
            let name = ByteSlice(from: element.start, to: min(Scan.tokenEnd(bytes, from: element.start), element.end))
            guard Scan.matches(bytes, name, "timeout"), name.end < element.end else { continue }
            var seconds: UInt64 = 0
            for index in (name.end + 1)..<element.end {
                let digit = Scan.byte(bytes, index) &- 0x30
                guard digit < 10 else { return nil }
                seconds = min(seconds * 10 + UInt64(digit), 1_000_000)
            }
            return name.end + 1 < element.end ? seconds : nil
        }
        return nil
    }
}
