import Glibc

/// Prefixes a relative path with the working directory. Unlike `canonicalPath`, it keeps symbolic links and reads no disk.
package func absolutePath(_ path: String) -> String {
    guard !path.hasPrefix("/"), let current = getcwd(nil, 0) else { return path }
    defer { free(current) }
    return "\(String(cString: current))/\(path)"
}
