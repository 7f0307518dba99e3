import Model
import Posix

extension SignOutChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            subject: try reader.readString("consumer", limit: SignOuts.Limit.subjectBytes),
            author: try reader.readString("author", limit: GatewayLimits.nameBytes), at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(subject)
        writer.write(author)
        writer.write(at)
    }
}

/// Sign-outs are encoded in the order of their subjects' bytes, so that equal states produce identical bytes.
extension SignOuts: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        let entries = try reader.readList("sign-outs", limit: Limit.entries) { reader throws(BinaryDecodingError) in
            (try reader.readString("consumer", limit: Limit.subjectBytes), try reader.read(Int64.self))
        }
        for (subject, serial) in entries { serials[subject] = serial }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: serials.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value)
        }
    }
}
