import HTTP
import Model

/// Adds default security headers, such as `X-Frame-Options`, to responses. A value from the backend takes precedence.
struct SecurityHeaders {
    private struct Field {
        var name: UnsafeRawBufferPointer
        var line: UnsafeRawBufferPointer
    }

    private let fields: UnsafeBufferPointer<Field>

    /// Compiles the default security headers for a route.
    ///
    /// - Parameter changes: The route's response header edits. A field that they set, add or remove gets no default.
    init(excluding changes: HeaderEdits, in arena: MemoryArena) {
        let editedNames = Set((changes.remove + (changes.set + changes.add).map(\.name)).map { $0.lowercased() })
        fields = arena.copy(
            SecurityHeaders.all.filter { !editedNames.contains($0.name.lowercased()) }.map { name, value in
                Field(name: arena.copy(name), line: arena.copy("\(name): \(value)\r\n"))
            })
    }

    private static let all: [(name: String, value: String)] = [
        ("X-Content-Type-Options", "nosniff"), ("X-Frame-Options", "SAMEORIGIN"),
        ("Referrer-Policy", "strict-origin-when-cross-origin"),
    ]

    /// Writes the security headers that the response does not already have.
    func write(
        excluding head: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer,
        to output: inout HeadWriter
    ) {
        for field in fields where !isPresent(field, head, count, source) { output.write(field.line) }
    }

    private func isPresent(
        _ field: Field, _ head: borrowing HeaderFieldTable, _ count: Int, _ source: UnsafeRawBufferPointer
    ) -> Bool {
        for index in 0..<count where head[index].name.count == field.name.count {
            if source.equalsIgnoringCase(head[index].name, field.name) { return true }
        }
        return false
    }
}
