import Control
import Model
import Posix

/// Fuzzes the records of a DNS response, whose record counts are the first three input bytes. The input is also parsed
/// as each of the resolver's files. Every result must be a usable query target or address.
func fuzzDNS(_ bytes: [UInt8]) {
    check(!ResolvConf(parsing: bytes).servers.isEmpty, "resolv.conf yields no name server")
    _ = HostsFile(parsing: bytes)
    _ = NameServiceSwitch(parsing: bytes)
    guard bytes.count >= 3 else { return }
    for kind in DNSQuestion.RecordType.allCases {
        let question = DNSQuestion("_http._tcp.app.internal", kind)!
        let query = question.encoded(id: 7)
        let head: [UInt8] = [0, 7, 0x81, 0x80, 0, 1, 0, bytes[0], 0, bytes[1], 0, bytes[2]]
        guard let response = DNSResponse(head + query[12...] + bytes[3...], to: question, id: 7) else {
            fatalError("a response to the query was not recognized")
        }
        guard case .found(let answer) = response else { continue }
        check(!answer.addresses.isEmpty || !answer.services.isEmpty, "an answer has no records")
        check(answer.addresses.allSatisfy { !$0.isUnspecified }, "an address is unspecified")
        check(answer.services.allSatisfy { $0.port > 0 && !$0.target.isEmpty }, "an SRV record has no target or port")
    }
}
