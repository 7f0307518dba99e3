import Glibc

/// Checks the sysctl settings that affect the failover of a virtual address.
package enum FailoverSysctlCheck {
    /// Returns a warning, with the fix, for each harmful sysctl setting of `interface`. `read` returns the value of a
    /// file below /proc/sys, or nil if the file does not exist.
    package static func warnings(interface: String, read: (String) -> Int? = readSysctl) -> [String] {
        func effective(_ name: String) -> Int? {
            let values = ["all", interface].compactMap { read("net/ipv4/conf/\($0)/\(name)") }
            return values.max()
        }
        var warnings: [String] = []
        if let announce = effective("arp_announce"), announce < 2 {
            warnings.append(
                "arp_announce is \(announce): ARP requests of the previous holder can redirect clients to it;"
                    + " set net.ipv4.conf.all.arp_announce=2")
        }
        if effective("rp_filter") == 1 {
            warnings.append(
                "rp_filter is strict: packets whose return path is not \(interface) are dropped;"
                    + " set net.ipv4.conf.all.rp_filter and net.ipv4.conf.\(interface).rp_filter to 2 if routes differ")
        }
        return warnings
    }

    package static func readSysctl(_ path: String) -> Int? {
        guard let file = fopen("/proc/sys/\(path)", "re") else { return nil }
        defer { fclose(file) }
        var value: Int32 = 0
        return withUnsafeMutablePointer(to: &value) { pointer in
            withVaList([pointer]) { vfscanf(file, "%d", $0) } == 1 ? Int(pointer.pointee) : nil
        }
    }
}
