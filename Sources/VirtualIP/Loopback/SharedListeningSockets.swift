import CLinux
import Glibc
import Posix

/// Duplicates of the sockets that listen on one port of a loopback virtual address. They are shared between the nodes of
/// a machine, so that clients wait in their queues while the address has no holder.
///
/// All duplicates have the same owner (F_SETOWN), which tells every node which process accepts from them.
final class SharedListeningSockets: Sendable {
    let endpoint: SocketAddress
    let descriptors: [Int32]
    /// The inode of the first socket, which is the same in every process.
    let identity: UInt

    init(_ endpoint: SocketAddress, owning descriptors: [Int32]) {
        self.endpoint = endpoint
        self.descriptors = descriptors
        var attributes = stat()
        identity = fstat(descriptors.first ?? -1, &attributes) == 0 ? attributes.st_ino : 0
    }

    deinit {
        for descriptor in descriptors { close(descriptor) }
    }

    var isListening: Bool { !descriptors.isEmpty && descriptors.allSatisfy(Socket.isListening) }

    /// The process that accepts connections, or nil if there is none.
    var owner: pid_t? {
        let pid = fcntl(descriptors.first ?? -1, F_GETOWN)
        return pid > 0 ? pid : nil
    }

    func own() { _ = fcntl(descriptors.first ?? -1, F_SETOWN, getpid()) }

    func disown(by pid: pid_t) {
        if owner == pid { _ = fcntl(descriptors.first ?? -1, F_SETOWN, 0) }
    }

    /// Stops listening in every process, even in one that is stopped and cannot close its duplicates.
    func shutDown() {
        for descriptor in descriptors { shutdown(descriptor, Int32(SHUT_RDWR)) }
    }
}
