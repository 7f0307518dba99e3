import Glibc
import Posix

/// Why a backend's Unix socket cannot be used, in words that tell the operator what to do.
package enum UnixConnectFailure: Equatable, Sendable, CustomStringConvertible {
    case missing
    case denied
    /// The socket is missing or inaccessible, in a directory that the packaged systemd unit hides from gwnode.
    case possiblyHidden
    case notAStreamSocket
    case notListening
    /// The backend is running, but does not accept connections as fast as they arrive.
    case backlogFull
    case outsideRoots
    case adminSocket

    /// The directories that `PrivateTmp` and `ProtectHome` hide.
    private static let hiddenDirectories = ["/tmp/", "/var/tmp/", "/home/", "/root/", "/run/user/"]

    /// Classifies an error code of `UnixSocketPolicy`. Returns nil if the code is not specific to Unix sockets.
    package init?(code: Int32, at socket: UnixSocketPath) {
        let isHidden = Self.hiddenDirectories.contains(where: socket.path.hasPrefix)
        switch code {
        case ENOENT, ENOTDIR: self = isHidden ? .possiblyHidden : .missing
        case EACCES, EPERM: self = isHidden ? .possiblyHidden : .denied
        case ENOTSOCK, EPROTOTYPE: self = .notAStreamSocket
        case ECONNREFUSED: self = .notListening
        case EAGAIN: self = .backlogFull
        case UnixSocketPolicy.outsideRoots: self = .outsideRoots
        case UnixSocketPolicy.forbiddenSocket: self = .adminSocket
        default: return nil
        }
    }

    package var description: String {
        switch self {
        case .missing: "no such socket; start the backend on this node, or correct the path"
        case .denied:
            "permission denied; let gwnode's user write to the socket and enter its directories, "
                + "for example with SupplementaryGroups= in its systemd unit"
        case .possiblyHidden:
            "the socket is missing or inaccessible; start the backend and check the permissions, or move the socket "
                + "to /run, because gwnode's systemd unit hides /tmp and home directories"
        case .notAStreamSocket: "the file is not a stream socket; correct the path"
        case .notListening: "connect refused: nothing listens on the socket; start the backend on this node"
        case .backlogFull: "the socket's listen backlog is full; give the backend more workers or a longer backlog"
        case .outsideRoots: "the socket is not below socketRoots; move it, or add its directory to the node file"
        case .adminSocket: "this is gwnode's admin socket, which is never a backend; correct the path"
        }
    }
}
