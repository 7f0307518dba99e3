import Posix

extension BinaryWriter {
    /// Returns the bytes written so far, followed by their signature.
    func signed(with key: ReleaseNoticeSigningKey) -> [UInt8] {
        var datagram = self
        datagram.write(key.sign(bytes))
        return datagram.bytes
    }
}

extension BinaryReader {
    /// Reads the signature that ends `datagram`, and returns whether `key` made it.
    mutating func verifySignature(of datagram: [UInt8], key: ReleaseNoticeSigningKey?) throws(BinaryDecodingError)
        -> Bool
    {
        let signedBytes = Array(datagram[..<offset])
        let signature = try read(UInt64.self)
        try finish()
        return key.map { $0.sign(signedBytes) == signature } ?? false
    }
}
