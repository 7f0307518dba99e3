import CLinux
import Glibc

/// Where the file of the program that runs lay when it began; another one may have taken its place.
package func installedPath() -> String? {
    guard let path = linkedPath() else { return nil }
    return path.hasSuffix(replacedMark) ? String(path.dropLast(replacedMark.count)) : path
}

/// The path of the program that runs.
package func executablePath() -> String? {
    guard let path = linkedPath() else { return nil }
    // The file was replaced or removed; the kernel still has the program.
    return path.hasSuffix(replacedMark) ? "/proc/self/exe" : path
}

/// What the kernel writes behind the path of a file that was removed.
private let replacedMark = " (deleted)"

private func linkedPath() -> String? {
    var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
    guard readlink("/proc/self/exe", &buffer, Int(PATH_MAX)) > 0 else { return nil }
    return buffer.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
}
