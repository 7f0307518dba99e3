import Model
import Posix

/// A setting that gives wrong access, loses data or leaks. No change may add one, but a stored file keeps serving.
package struct UnsafeSetting: Sendable {
    /// An unsafe element of a top-level list, found by a check of the whole configuration.
    package struct Finding: Sendable {
        let list: String
        let index: Int
        let message: String
        let hint: String
        let confirmingKey: String?

        /// - Parameter confirmingKey: A key with which the element itself says that it means this.
        package init(
            in list: String, at index: Int, _ message: String, hint: String, unlessSet confirmingKey: String? = nil
        ) {
            (self.list, self.index, self.message, self.hint) = (list, index, message, hint)
            self.confirmingKey = confirmingKey
        }
    }

    let source: ConfigurationSourceText
    let offset: Int
    let path: String
    /// This identifies the setting across edits of its file, so positions belong in the hint.
    let message: String
    let hint: String
    /// The number of routes that a shared setting makes unsafe. A change must not add to them either.
    var uses: Int = 1

    package var problem: ConfigurationProblem { source.problem(at: offset, path: path, message: message, hint: hint) }

    fileprivate var identity: String { "\(path.filter { character in !character.isNumber }): \(message)" }

    /// Returns the settings with their positions in `text`, from which the checked configuration was read.
    package static func locating(_ findings: [Finding], in text: String, file: String) -> [UnsafeSetting] {
        if findings.isEmpty { return [] }
        let source: ConfigurationSourceText = ConfigurationSourceText(file: file, bytes: Array(text.utf8))
        let root: JSON5Value? = try? JSON5Parser.parse(source.bytes)
        return findings.compactMap { finding -> UnsafeSetting? in
            let element: JSON5Value? = root?[finding.list]?.listElements.dropFirst(finding.index).first
            if let key = finding.confirmingKey, element?[key] != nil { return nil }
            return UnsafeSetting(
                source: source, offset: element?.offset ?? 0, path: "\(finding.list)[\(finding.index)]",
                message: finding.message, hint: finding.hint)
        }
    }
}

extension [UnsafeSetting] {
    /// The first of the settings, as many as are worth showing.
    package var problems: [ConfigurationProblem] { prefix(SchemaReadingContext.maximumProblems).map(\.problem) }

    /// Returns the settings that an earlier version of their file did not have, wherever they have moved.
    package func added(since previous: [UnsafeSetting]) -> [UnsafeSetting] {
        var known: [String: Int] = Dictionary(
            previous.map { setting in (setting.identity, setting.uses) }, uniquingKeysWith: +)
        return filter { setting in
            known[setting.identity, default: 0] -= setting.uses
            return known[setting.identity, default: 0] < 0
        }
    }
}
