/// How the version of another gwnode program relates to this one's.
package enum Release: Comparable, Sendable {
    /// It cannot run beside this program.
    case older
    /// It can run beside this program during an upgrade, and replace it again until the cluster's level has risen.
    case previous
    /// It reads everything that this program writes.
    case current

    package static let previousVersion: String = "0.4.0"

    /// Returns nil unless the text begins with a major and a minor version.
    package init?(version: String) {
        guard let series = Self.series(of: version), let previous = Self.series(of: Self.previousVersion) else {
            return nil
        }
        self = series < previous ? .older : series == previous ? .previous : .current
    }

    /// Returns what a change says if the previous release cannot read its result.
    package static func wayBackNotice(for feature: String) -> String {
        "\(feature) is unknown to version \(previousVersion), so this change ends the way back to it"
    }

    private static func series(of version: String) -> (major: Int, minor: Int)? {
        let numbers: [Int?] = version.split(separator: ".").map { part in Int(part) }
        guard numbers.count >= 2, let major = numbers[0], let minor = numbers[1] else { return nil }
        return (major, minor)
    }
}
