import HTTP
import Posix
import Raft
import TLS

/// The conditions under which another node may serve this node's request from its cache. They are sent in the
/// `Gwnode-Cache` request field.
package struct PeerCacheFetchConditions: Equatable, Sendable {
    static let fieldName: StaticString = "gwnode-cache"

    /// The requesting node's hash of the route's cache settings and the cache keys (`CacheLookupRequest.peerScope`).
    /// The serving node must compute the same value for the request.
    package var scope: UInt64
    /// The number of cluster-wide cache purges that the requesting node knows of. The serving node must have applied at
    /// least as many, or it could return a purged response.
    package var purgeCount: UInt64

    package init(scope: UInt64, purgeCount: UInt64) {
        self.scope = scope
        self.purgeCount = purgeCount
    }

    /// Parses a `Gwnode-Cache` value. Returns nil unless it consists of exactly 32 lowercase hexadecimal digits.
    package init?(_ value: UnsafeRawBufferPointer) {
        guard value.count == 32, let scope = Self.parseHex(value[..<16]), let purgeCount = Self.parseHex(value[16...])
        else {
            return nil
        }
        self.init(scope: scope, purgeCount: purgeCount)
    }

    private static func parseHex(_ digits: Slice<UnsafeRawBufferPointer>) -> UInt64? {
        var number: UInt64 = 0
        for digit in digits {
            switch digit {
            case 0x30...0x39: number = number << 4 | UInt64(digit - 0x30)
            case 0x61...0x66: number = number << 4 | UInt64(digit - 0x61 + 10)
            case _: return nil
            }
        }
        return number
    }

    /// Writes the complete `Gwnode-Cache` field line.
    func write(to output: inout HeadWriter) {
        output.write("Gwnode-Cache: ")
        output.write(hexadecimal: scope)
        output.write(hexadecimal: purgeCount)
        output.write("\r\n")
    }
}
