import CLinux
import Glibc
import Model
import Posix

extension AdminSocketPermissions {
    func resolved() throws(AdminServerError) -> UnixSocket.Permissions {
        var permissions = UnixSocket.Permissions(mode: UnixSocketPolicy.forbidding(mode: mode))
        if let owner {
            guard let entry = getpwnam(owner) else { throw .unknownUserOrGroup("user", owner) }
            permissions.owner = entry.pointee.pw_uid
        }
        if let group {
            guard let entry = getgrnam(group) else { throw .unknownUserOrGroup("group", group) }
            permissions.group = entry.pointee.gr_gid
        }
        return permissions
    }

    /// Throws unless this process could give these permissions to the socket at `path`, which stays unchanged.
    package func check(forExisting path: String) throws(AdminServerError) {
        let wanted = try resolved()
        var status = stat()
        let exists = stat(path, &status) == 0
        let owner = wanted.owner.flatMap { exists && $0 == status.st_uid ? nil : $0 }
        let group = wanted.group.flatMap { exists && $0 == status.st_gid ? nil : $0 }
        if owner == nil, group == nil { return }
        // The kernel has the same rules for the owner of a socket that has no file.
        let probe = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { throw .system(.unix(path: path), SystemError("socket")) }
        defer { close(probe) }
        guard fchown(probe, owner ?? .max, group ?? .max) == 0 else { throw .ownershipRefused(self) }
    }

    /// Gives an inherited socket the permissions that a new one would get. A failure is only logged, because the old
    /// process has already stopped serving.
    func apply(toExisting path: String) {
        do {
            var permissions = try resolved()
            permissions.owner = permissions.owner ?? geteuid()
            permissions.group = permissions.group ?? Self.groupOfNewFile(at: path)
            try permissions.apply(to: path)
        } catch { Log.error("admin: cannot apply adminSocket: \(error)") }
    }

    private static func groupOfNewFile(at path: String) -> UInt32 {
        var directory = stat()
        let inheritsGroup =
            stat(Posix.resolve(".", relativeTo: path), &directory) == 0 && directory.st_mode & S_ISGID != 0
        return inheritsGroup ? directory.st_gid : getegid()
    }
}
