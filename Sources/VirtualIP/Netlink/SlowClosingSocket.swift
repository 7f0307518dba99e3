import CLinux
import Glibc
import Posix
import Synchronization

/// A packet or netfilter socket, whose close waits for an RCU grace period of 10 to 30 ms.
///
/// The kernel closes a dead process's descriptors from the highest to the lowest. These sockets therefore get low numbers,
/// so that the guard and the other nodes see their own connections close first.
package struct SlowClosingSocket: ~Copyable, Sendable {
    private struct Reservation {
        var number: Int32
        /// A duplicate of this descriptor occupies the number while no socket does.
        var placeholder: Int32
    }

    private static let reservationCount: Int = 16
    private static let unused: Lock<[Reservation]> = Lock([])

    let raw: Int32
    private let reservation: Reservation?

    /// Call this before the process opens any connection.
    package static func reserveLowDescriptors() {
        let placeholder: Int32 = open("/dev/null", O_RDONLY | O_CLOEXEC)
        let numbers: [Int32] = (0..<reservationCount).map { _ in FileDescriptor.duplicate(of: placeholder) }
        unused.withLock { unused in
            for number in numbers where number >= 0 {
                unused.append(Reservation(number: number, placeholder: placeholder))
            }
        }
    }

    /// The socket keeps its number if no reserved one is left.
    init(owning socket: Int32) {
        let reserved: Reservation? = Self.unused.withLock { $0.popLast() }
        if let reserved, clinux_replace_descriptor(reserved.number, socket) >= 0 {
            close(socket)
            raw = reserved.number
            reservation = reserved
        } else {
            raw = socket
            reservation = nil
        }
    }

    deinit {
        if let reservation, clinux_replace_descriptor(raw, reservation.placeholder) >= 0 {
            Self.unused.withLock { $0.append(reservation) }
        } else {
            close(raw)
        }
    }
}
