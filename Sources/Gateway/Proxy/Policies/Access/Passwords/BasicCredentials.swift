import HTTP

/// The user name and password of HTTP Basic authentication (RFC 7617).
struct BasicCredentials {
    /// The maximum length of the Base64 text of Basic credentials, which exceeds what any valid user name and password
    /// need.
    private static let maxEncodedLength = 1024

    /// The index of the `Authorization` field that carries the credentials.
    let fieldIndex: Int
    let name: UnsafeRawBufferPointer
    let password: UnsafeRawBufferPointer

    /// Returns nil if the request has no well-formed Basic credentials.
    ///
    /// - Parameter buffer: Receives the decoded name and password. It must hold `maxEncodedLength` plus `Base64.slack`
    ///   bytes.
    init?(
        in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        decodedInto buffer: UnsafeMutableRawBufferPointer
    ) {
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "authorization") {
            guard let text = source.credentials(in: fields[index].value, after: "basic "),
                text.count <= Self.maxEncodedLength, let count = Base64.standard.decode(text, into: buffer)
            else { continue }
            let decoded = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            guard let colon = decoded.firstIndex(of: .colon) else { continue }
            fieldIndex = index
            name = UnsafeRawBufferPointer(rebasing: decoded[..<colon])
            password = UnsafeRawBufferPointer(rebasing: decoded[(colon + 1)...])
            return
        }
        return nil
    }
}
