import Posix

/// Fuzzes the records of a DNS response, whose record counts are the first three input bytes. The input is also parsed
/// as resolv.conf and as a hosts file. Every result must be a usable query target or address.
func fuzzNames(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    let bytes = Array(UnsafeBufferPointer(start: data, count: size))
    check(!ResolvConf(parsing: bytes).servers.isEmpty, "nobody to ask")
    _ = HostsFile(parsing: bytes)
    guard size >= 3 else { return 0 }
    for kind in DNSQuestion.RecordType.allCases {
        let question = DNSQuestion("_http._tcp.app.internal", kind)!
        let query = question.encoded(id: 7)
        let head: [UInt8] = [0, 7, 0x81, 0x80, 0, 1, 0, bytes[0], 0, bytes[1], 0, bytes[2]]
        guard let reply = DNSResponse(head + query[12...] + bytes[3...], to: question, id: 7) else {
            fatalError("an answer to the question is none")
        }
        guard case .found(let answer) = reply else { continue }
        check(!answer.addresses.isEmpty || !answer.services.isEmpty, "nothing was found")
        check(answer.addresses.allSatisfy { !$0.isUnspecified }, "an address that nobody has")
        check(answer.services.allSatisfy { $0.port > 0 && !$0.target.isEmpty }, "a service without a place")
    }
    return 0
}
