import CLinux
import Posix

/// Builds the classic BPF program (linux/filter.h) for the relay's packet socket. It accepts only ARP, neighbour
/// advertisements and the TCP segments in a `PacketRelayBuffer.Scope` for the given addresses, so a busy machine's
/// other traffic never reaches the socket. For IPv6 it compares only the last 32 bits of an address.
struct RelayBPFFilter {
    private enum Label: Hashable {
        case four, fourFlags, six, sixSegment, sixFlags, accept, drop
    }

    private enum Instruction {
        case load(Int32, UInt32)
        /// A conditional jump on the accumulator, to `yes` if the test holds and otherwise to `no`. A nil label means
        /// the next instruction.
        case test(Int32, UInt32, yes: Label?, no: Label?)
        case mask(UInt32)
        case answer(UInt32)
        case label(Label)
    }

    private static let tcp: UInt32 = 6
    private static let icmpv6: UInt32 = 58
    private static let neighbourAdvertisement: UInt32 = 136
    private static let synAndAcknowledgement: UInt32 = 0x12
    private static let syn: UInt32 = 0x02

    /// Returns the BPF program. Pass at most `GatewayConfiguration.Limit.virtualAddresses` addresses, because BPF jump
    /// offsets have only 8 bits.
    static func program(_ scope: PacketRelayBuffer.Scope, for addresses: Set<IPAddress>) -> [sock_filter] {
        let protocolField = UInt32(bitPattern: SKF_AD_OFF + SKF_AD_PROTOCOL)
        let head: [Instruction] = [
            .load(BPF_H | BPF_ABS, protocolField),
            .test(BPF_JEQ, UInt32(ETH_P_ARP), yes: .accept, no: nil),
            .test(BPF_JEQ, UInt32(ETH_P_IP), yes: .four, no: nil),
            .test(BPF_JEQ, UInt32(ETH_P_IPV6), yes: .six, no: .drop),
        ]
        let tail: [Instruction] = [.label(.accept), .answer(0xffff), .label(.drop), .answer(0)]
        return assemble(head + four(scope, addresses) + six(scope, addresses) + tail)
    }

    private static func four(_ scope: PacketRelayBuffer.Scope, _ addresses: Set<IPAddress>) -> [Instruction] {
        let words = addresses.filter(\.isIPv4).map(\.v4)
        return [
            .label(.four), .load(BPF_B | BPF_ABS, 9), .test(BPF_JEQ, tcp, yes: nil, no: .drop),
            // Drop IP fragments.
            .load(BPF_H | BPF_ABS, 6), .test(BPF_JSET, 0x3fff, yes: .drop, no: nil),
            .load(BPF_W | BPF_ABS, 16),
        ] + words.map { .test(BPF_JEQ, $0, yes: .fourFlags, no: nil) } + [
            .answer(0), .label(.fourFlags),
        ]
            + flags(
                scope,
                [
                    // Load the IPv4 header length into the index register, then the TCP flags relative to it.
                    .load(BPF_LDX | BPF_B | BPF_MSH, 0), .load(BPF_B | BPF_IND, 13),
                ])
    }

    private static func six(_ scope: PacketRelayBuffer.Scope, _ addresses: Set<IPAddress>) -> [Instruction] {
        let words = addresses.filter { !$0.isIPv4 }.map { UInt32(truncatingIfNeeded: $0.low) }
        return [
            .label(.six), .load(BPF_B | BPF_ABS, 6), .test(BPF_JEQ, tcp, yes: .sixSegment, no: nil),
            .test(BPF_JEQ, icmpv6, yes: nil, no: .drop),
            .load(BPF_B | BPF_ABS, 40), .test(BPF_JEQ, neighbourAdvertisement, yes: .accept, no: .drop),
            .label(.sixSegment), .load(BPF_W | BPF_ABS, 36),
        ] + words.map { .test(BPF_JEQ, $0, yes: .sixFlags, no: nil) } + [
            .answer(0), .label(.sixFlags),
        ] + flags(scope, [.load(BPF_B | BPF_ABS, 53)])
    }

    private static func flags(_ scope: PacketRelayBuffer.Scope, _ loading: [Instruction]) -> [Instruction] {
        switch scope {
        case .everything: [.answer(0xffff)]
        case .newConnections:
            loading + [.mask(synAndAcknowledgement), .test(BPF_JEQ, syn, yes: .accept, no: .drop)]
        }
    }

    private static func assemble(_ steps: [Instruction]) -> [sock_filter] {
        var places: [Label: Int] = [:]
        var count = 0
        for step in steps {
            if case .label(let label) = step { places[label] = count } else { count += 1 }
        }
        var program: [sock_filter] = []
        func distance(to label: Label?) -> UInt8 {
            label.flatMap { places[$0] }.map { UInt8($0 - program.count - 1) } ?? 0
        }
        for step in steps {
            switch step {
            case .label: break
            case .load(let code, let value):
                // BPF_LD is zero, so the class is unchanged if `code` already contains BPF_LDX.
                program.append(sock_filter(code: UInt16(BPF_LD | code), jt: 0, jf: 0, k: value))
            case .mask(let value):
                program.append(sock_filter(code: UInt16(BPF_ALU | BPF_AND | BPF_K), jt: 0, jf: 0, k: value))
            case .answer(let value):
                program.append(sock_filter(code: UInt16(BPF_RET | BPF_K), jt: 0, jf: 0, k: value))
            case .test(let code, let value, let yes, let no):
                program.append(
                    sock_filter(
                        code: UInt16(BPF_JMP | code | BPF_K), jt: distance(to: yes), jf: distance(to: no), k: value))
            }
        }
        return program
    }
}
