import Model
import Posix

extension JWTIssuerKeysChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            url: try reader.readString("URL", limit: ReplicatedJWTIssuerKeys.Limit.urlBytes),
            keys: try reader.readOptional("keys"),
            at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(url)
        writer.write(optional: keys)
        writer.write(at)
    }
}

/// Issuers are encoded in URL order, so that equal states produce identical bytes.
extension ReplicatedJWTIssuerKeys: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        for issuer in try reader.readList(of: JWTIssuerKeysChange.self, "issuers", limit: Limit.issuers) {
            entries[issuer.url] = issuer.keys.map { Entry($0, at: issuer.at) }
        }
    }

    package func write(to writer: inout BinaryWriter) {
        let sorted = entries.sorted { $0.key < $1.key }
        writer.write(
            list: sorted.map { JWTIssuerKeysChange(url: $0.key, keys: $0.value.keys, at: $0.value.lastSeenAt) })
    }
}
