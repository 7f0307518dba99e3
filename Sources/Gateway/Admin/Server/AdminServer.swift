import Glibc
import HTTP
import Model
import Posix
import Synchronization

/// The HTTP/1.1 server of the admin API, which runs on its own thread.
package final class AdminServer: Sendable {
    /// The address that the server listens on. If port 0 was requested, this has the port that the kernel chose.
    package let endpoint: AdminAddress
    private let listener: AdminListener
    private let mailbox: Mailbox<AdminLoop.Event>
    private let thread: Thread
    private let notificationPending: CoalescingFlag
    private let hasReleasedListener = Atomic(false)

    /// Starts listening and serving. An address that other machines can reach is refused unless clients must present a
    /// token or a certificate. If `tls` is given, the server takes ownership of it.
    package init(
        _ endpoint: AdminAddress, permissions: AdminSocketPermissions = .standard, inheriting inherited: Int32? = nil,
        handler: any AdminRequestHandler, tls: sending AdminServerTLS? = nil
    ) throws(AdminServerError) {
        guard endpoint.isLocal || handler.requiresToken || tls?.requiresClientCertificate == true else {
            throw .reachableFromOutside(endpoint)
        }
        let listener = try AdminListener(endpoint, permissions, inheriting: inherited)
        self.listener = listener
        self.endpoint = listener.endpoint
        do throws(SystemError) {
            let mailbox = try Mailbox<AdminLoop.Event>(capacity: AdminLoop.mailboxCapacity)
            self.mailbox = mailbox
            let notificationPending = CoalescingFlag()
            self.notificationPending = notificationPending
            let loop = try AdminLoop(
                listener: listener, mailbox: mailbox, handler: handler, tls: tls,
                notificationPending: notificationPending)
            thread = try Thread(name: "admin") { FileDeadline.enforce { loop.run() } }
        } catch {
            if inherited == nil { listener.removeSocketFile() }
            throw .system(endpoint, error)
        }
    }

    /// Schedules the publication of changes to event stream subscribers. Safe to call from any thread.
    package func notifySubscribers() {
        if notificationPending.set(), !mailbox.post(.changesAvailable) { notificationPending.clear() }
    }

    /// The file descriptor of the listening socket. During an upgrade, the new process receives a copy of it.
    package var descriptor: Int32 { listener.descriptor }

    /// Permanently stops accepting connections and leaves them to the new process of an upgrade. Existing connections
    /// are still served.
    package func releaseListener() {
        hasReleasedListener.store(true, ordering: .releasing)
        mailbox.post(blocking: .releaseListener)
    }

    /// Closes all connections and waits for the admin thread to exit.
    package func stop() {
        mailbox.post(blocking: .stop)
        thread.join()
        if !hasReleasedListener.load(ordering: .acquiring) { listener.removeSocketFile() }
    }
}

package enum AdminServerError: Error, Equatable, Sendable, CustomStringConvertible {
    case reachableFromOutside(AdminAddress)
    case notAnIPAddress(HostPort)
    /// The user or group does not exist on this machine. The payload is `"user"` or `"group"`, followed by the name.
    case unknownUserOrGroup(String, String)
    /// This process may not give the socket the configured owner or group.
    case ownershipRefused(AdminSocketPermissions)
    case system(AdminAddress, SystemError)

    package var description: String {
        switch self {
        case .reachableFromOutside(let address):
            "admin address \(address) can be reached from other machines; use 127.0.0.1, or set adminTls or adminToken"
        case .notAnIPAddress(let hostPort):
            "the admin API cannot listen on the host name \(hostPort); use an IP address"
        case .unknownUserOrGroup(let kind, let name):
            "adminSocket: this machine has no \(kind) \(name); use one that `getent \(kind == "user" ? "passwd" : "group")` lists"
        case .ownershipRefused(let permissions):
            if let group = permissions.group,
                permissions.owner == nil || permissions.owner == ProcessUser.name(of: geteuid())
            {
                "adminSocket: this process is not in the group \(group); use a group that it is in, or add "
                    + "SupplementaryGroups=\(group) with `systemctl edit gwnode` and restart the service"
            } else {
                "adminSocket: only root can give the socket to another owner; use group and mode instead"
            }
        case .system(let address, let error):
            "cannot serve the admin API on \(address): \(SystemError.message(for: error.code)); \(error.hint)"
        }
    }
}
