import CLinux
import Glibc

/// Returns the path from which the running executable was started. The file there may have been replaced since.
public func installedPath() -> String? {
    guard let path = linkedPath() else { return nil }
    return path.hasSuffix(deletedSuffix) ? String(path.dropLast(deletedSuffix.count)) : path
}

/// Returns a path that leads to the running executable, even if its file has been replaced.
public func executablePath() -> String? {
    guard let path = linkedPath() else { return nil }
    // If the file was replaced or removed, the running executable is still reachable through /proc.
    return path.hasSuffix(deletedSuffix) ? "/proc/self/exe" : path
}

/// The suffix that the kernel appends to the target of /proc/self/exe once the file is unlinked.
private let deletedSuffix = " (deleted)"

private func linkedPath() -> String? {
    var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
    guard readlink("/proc/self/exe", &buffer, Int(PATH_MAX)) > 0 else { return nil }
    return buffer.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
}
