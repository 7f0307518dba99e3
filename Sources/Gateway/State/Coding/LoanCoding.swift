import Posix
import Raft
import VirtualIPModel

extension VirtualIPLoan: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            try reader.read(), isRecalled: try reader.readBool("recall"),
            allowsLongGrants: try reader.readBool("long loan"),
            number: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(node)
        writer.write(isRecalled)
        writer.write(allowsLongGrants)
        writer.write(number)
    }
}

extension VirtualIPLoanChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            try reader.read(), from: try reader.readOptional("loan"), to: try reader.read(), term: try reader.read())
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(optional: from)
        writer.write(to)
        writer.write(term)
        writer.write(at)
    }
}

extension DesiredVirtualIPLoanState: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .withLeader
        case 1: self = .lent(try reader.read())
        case 2: self = .recalled(try reader.read())
        case 3: self = .long
        case 4: self = .short
        default: throw .invalid(label: "loan target", offset: reader.offset - 1)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .withLeader: writer.write(UInt8(0))
        case .lent(let node):
            writer.write(UInt8(1))
            writer.write(node)
        case .recalled(let node):
            writer.write(UInt8(2))
            writer.write(node)
        case .long: writer.write(UInt8(3))
        case .short: writer.write(UInt8(4))
        }
    }
}
