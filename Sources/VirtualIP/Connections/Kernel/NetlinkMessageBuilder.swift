import CLinux

/// Rounds a length up to the four-byte alignment of netlink headers and attributes.
package func netlinkAligned(_ length: Int) -> Int { (length + 3) & ~3 }

/// Builds one netlink(7) message in host byte order: the header, a fixed-size struct, then attributes.
package struct NetlinkMessageBuilder {
    private var bytes: [UInt8] = []

    package init(type: Int32, flags: Int32, _ sequence: UInt32) {
        append(
            nlmsghdr(
                nlmsg_len: 0, nlmsg_type: UInt16(type), nlmsg_flags: UInt16(flags), nlmsg_seq: sequence, nlmsg_pid: 0))
    }

    package mutating func append<Value: BitwiseCopyable>(_ value: Value) {
        withUnsafeBytes(of: value) { bytes.append(contentsOf: $0) }
        pad()
    }

    package mutating func appendAttribute(_ type: UInt16, _ value: [UInt8]) {
        append(rtattr(rta_len: UInt16(MemoryLayout<rtattr>.size + value.count), rta_type: type))
        bytes += value
        pad()
    }

    package mutating func appendAttribute(_ type: UInt16, nesting attributes: [(UInt16, [UInt8])]) {
        var nested = self
        nested.bytes = []
        for (type, value) in attributes { nested.appendAttribute(type, value) }
        appendAttribute(type, nested.bytes)
    }

    package func finished() -> [UInt8] {
        var message = bytes
        withUnsafeBytes(of: UInt32(message.count)) { message.replaceSubrange(0..<4, with: $0) }
        return message
    }

    private mutating func pad() {
        bytes += Array(repeating: 0, count: netlinkAligned(bytes.count) - bytes.count)
    }
}
