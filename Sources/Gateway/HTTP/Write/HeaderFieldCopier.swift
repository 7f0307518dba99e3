/// Copies the field lines that are forwarded to the next hop.
///
/// The lines of a head are contiguous, so each run of forwarded lines takes a single copy.
public enum HeaderFieldCopier {
    @inline(__always)
    public static func write(
        _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, count: Int, headEnd: Int,
        to output: inout HeadWriter, keeping keeps: (HeaderField) -> Bool
    ) {
        guard count > 0 else { return }
        let end = headEnd &- 2
        var runStart = fields[0].name.start
        for index in 0..<count {
            let field = fields[index]
            if keeps(field) { continue }
            output.write(runStart..<field.name.start, of: source)
            runStart = index &+ 1 < count ? fields[index &+ 1].name.start : end
        }
        output.write(runStart..<end, of: source)
    }

    /// Returns whether a Connection field lists `name`, which makes that field hop-by-hop (RFC 9110 section 7.6.1).
    public static func isNamedInConnection(
        _ name: HeadByteRange, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, count: Int
    ) -> Bool {
        let bytes = source.bytes
        for index in 0..<count where fields[index].known == .connection {
            let list = fields[index].value
            var position = list.start
            while let element = CommaSeparatedList.next(bytes, at: &position, to: list.end) {
                if element.count == name.count,
                    source.equalsIgnoringCase(element, UnsafeRawBufferPointer(rebasing: source[name.range]))
                {
                    return true
                }
            }
        }
        return false
    }
}
