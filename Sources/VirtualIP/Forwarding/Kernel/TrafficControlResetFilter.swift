import CLinux
import Glibc
import Posix

/// A tc filter that drops the kernel's RSTs for unknown connections unless the forwarding table has marked them. After
/// `nft flush ruleset`, a holder would otherwise reset every forwarded connection that sends before the table is repaired.
enum TrafficControlResetFilter {
    /// Unlike `NftablesBatch.passMark`, this does not open the gate.
    static let permitMark: UInt32 = 0x48

    // The numbers are those of linux/pkt_sched.h and linux/pkt_cls.h.
    private static let (clsactParent, clsactHandle, egressParent): (UInt32, UInt32, UInt32) = (
        0xffff_fff1, 0xffff_0000, 0xffff_fff3
    )
    private static let (drop, nextFilter): (UInt32, UInt32) = (2, .max)
    private static let (priority, handle): (UInt32, UInt32) = (7, 26_487)

    /// The interface drops outgoing packets while the kernel adds the qdisc, so call this before it has clients. The qdisc
    /// is never removed, because other programs may use it too.
    static func addQdisc(to link: ForwardingTable.Link) throws(SystemError) {
        // An `ingress` qdisc has the same handle and no egress hook. The kernel then refuses the request.
        try change(
            RTM_NEWQDISC, NLM_F_CREATE, "clsact", message(link, handle: clsactHandle, parent: clsactParent), link)
    }

    /// Adds the filter unless it exists.
    static func add(for addresses: [IPAddress], on link: ForwardingTable.Link) throws(SystemError) {
        try addQdisc(to: link)
        let program = program(addresses)
        let options: [(UInt16, [UInt8])] = [
            (4, withUnsafeBytes(of: UInt16(program.count)) { Array($0) }), (5, program.withUnsafeBytes { Array($0) }),
            (8, withUnsafeBytes(of: UInt32(1)) { Array($0) }),
        ]
        do throws(SystemError) {
            try change(RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_EXCL, "bpf", filterMessage(link), link, options: options)
        } catch { if error.code != EEXIST { throw error } }
    }

    static func remove(from link: ForwardingTable.Link) {
        try? change(RTM_DELTFILTER, 0, "bpf", filterMessage(link), link)
    }

    private static func filterMessage(_ link: ForwardingTable.Link) -> tcmsg {
        var body = message(link, handle: handle, parent: egressParent)
        body.tcm_info = priority << 16 | UInt32(UInt16(ETH_P_ALL).bigEndian)
        return body
    }

    private static func message(_ link: ForwardingTable.Link, handle: UInt32, parent: UInt32) -> tcmsg {
        var body = tcmsg()
        (body.tcm_ifindex, body.tcm_handle, body.tcm_parent) = (Int32(link.index), handle, parent)
        return body
    }

    private static func change(
        _ type: some BinaryInteger, _ flags: Int32, _ kind: String, _ body: tcmsg, _ link: ForwardingTable.Link,
        options: [(UInt16, [UInt8])] = []
    ) throws(SystemError) {
        var socket = try NetlinkSocket()
        var message = NetlinkMessageBuilder(
            type: Int32(type), flags: NLM_F_REQUEST | NLM_F_ACK | flags, socket.nextSequence())
        message.append(body)
        message.appendAttribute(UInt16(TCA_KIND), Array(kind.utf8) + [0])
        if !options.isEmpty { message.appendAttribute(UInt16(TCA_OPTIONS), nesting: options) }
        try socket.change("change the tc filter of", link.name, message.finished())
    }

    /// Each test that fails skips the rest of its address's block.
    private static func program(_ addresses: [IPAddress]) -> [sock_filter] {
        let ancillary = { (field: Int32) in UInt32(bitPattern: SKF_AD_OFF + field) }
        let network = { (offset: Int) in UInt32(bitPattern: SKF_NET_OFF + Int32(offset)) }
        let (word, byte) = (BPF_LD | BPF_W | BPF_ABS, BPF_LD | BPF_B | BPF_ABS)
        var program = [
            sock_filter(word, ancillary(SKF_AD_MARK)), sock_filter(BPF_JMP | BPF_JEQ, permitMark, yes: 1),
            sock_filter(BPF_JMP | BPF_JEQ, NftablesBatch.passMark, no: 1), sock_filter(BPF_RET, nextFilter),
        ]
        for address in addresses {
            let (family, transport, source, flags) = address.isIPv4 ? (ETH_P_IP, 9, 12, 33) : (ETH_P_IPV6, 6, 8, 53)
            var tests: [(loads: [sock_filter], value: UInt32)] = [
                ([sock_filter(word, ancillary(SKF_AD_PROTOCOL))], UInt32(family)),
                ([sock_filter(byte, network(transport))], UInt32(IPPROTO_TCP)),
            ]
            for (index, bytes) in address.networkBytes.chunks(of: 4).enumerated() {
                tests.append(
                    ([sock_filter(word, network(source + 4 * index))], bytes.reduce(0) { $0 << 8 | UInt32($1) }))
            }
            tests.append(([sock_filter(byte, network(flags)), sock_filter(BPF_ALU | BPF_AND, 0x1c)], 0x04))
            program += tests.reversed().reduce([sock_filter(BPF_RET, drop)]) { rest, test in
                test.loads + [sock_filter(BPF_JMP | BPF_JEQ, test.value, no: UInt8(rest.count))] + rest
            }
        }
        return program + [sock_filter(BPF_RET, nextFilter)]
    }
}
