import Model

/// Generates the Markdown reference for the node file and the gateway file from their schemas.
package enum ConfigurationReference {
    package static var markdown: String {
        var reference = ReferenceWriter()
        reference.write("Node file", NodeConfiguration.schema.shape)
        reference.write("Gateway file", GatewayConfiguration.schema.shape)
        return """
            # Configuration reference

            The **node file** describes one machine and stays there. The **gateway file** describes what the cluster
            serves; `gwnode config apply` replicates it to all nodes. `gwnode validate FILE...` checks both and prints
            every problem.

            Both files are JSON5: comments, trailing commas and unquoted keys are allowed. Unknown keys are errors.
            Durations are strings such as `"250ms"`, `"10s"` or `"5m"`. `"${NAME}"` stands for an
            [environment variable](installation.md#environment-variables).

            `gwnode reference` prints this page. [routes.md](routes.md) explains what routes can do.

            A complete gateway file:

            ```json5
            \(example)
            ```

            \(reference.text.dropLast())
            """
    }
}

/// Writes the configuration reference, with one section for each kind of object and outer objects first.
private struct ReferenceWriter {
    private struct Section: Equatable {
        /// The key path of the object, such as `upstreams[].health`. It is empty for the top level of the file.
        var path: String
        var fields: [SchemaFieldShape]
    }

    private(set) var text = ""
    /// The distinct sections to write, each with the tag values that select it if the object has alternatives.
    private var sections: [(section: Section, condition: String?)] = []

    mutating func write(_ file: String, _ shape: SchemaShape) {
        sections = []
        collect(shape, at: "", condition: nil)
        text += "## \(file)\n\n"
        for (section, condition) in sections {
            let hasAlternatives = sections.count { $0.section.path == section.path } > 1
            write(section, condition: hasAlternatives ? condition : nil)
        }
    }

    private mutating func collect(_ shape: SchemaShape, at path: String, condition: String?) {
        switch shape {
        case .scalar: return
        case .array(let element, _): collect(element, at: path + "[]", condition: condition)
        case .dictionary(let element): collect(element, at: path + ".*", condition: condition)
        case .object(let fields): collect(Section(path: path, fields: fields), condition: condition)
        case .tagged(let key, let alternatives):
            for (fields, words) in grouped(alternatives) {
                let condition = "`\(key)` \(words.map { "`\"\($0)\"`" }.joined(separator: ", "))"
                collect(Section(path: path, fields: fields), condition: condition)
            }
        case .shorthand(let shorthand, let full):
            collect(shorthand, at: path, condition: condition)
            collect(full, at: path, condition: condition)
        }
    }

    private mutating func collect(_ section: Section, condition: String?) {
        if sections.contains(where: { $0.section == section }) { return }
        sections.append((section, condition))
        for field in section.fields where field.documentsNestedKeys {
            let path = section.path.isEmpty ? field.key : "\(section.path).\(field.key)"
            collect(field.shape, at: path, condition: condition)
        }
    }

    /// Groups the tag values whose alternatives have the same keys, and sorts the groups by their first tag value.
    private func grouped(_ alternatives: [String: [SchemaFieldShape]]) -> [(
        fields: [SchemaFieldShape], words: [String]
    )] {
        Dictionary(grouping: alternatives.keys.sorted()) { alternatives[$0] ?? [] }
            .map { (fields: $0.key, words: $0.value) }
            .sorted { ($0.words.first ?? "") < ($1.words.first ?? "") }
    }

    private mutating func write(_ section: Section, condition: String?) {
        if !section.path.isEmpty {
            text += "### `\(section.path)`\(condition.map { " with \($0)" } ?? "")\n\n"
        }
        let hasExamples = section.fields.contains { $0.example != nil }
        let titles = ["key", "value", "default", "meaning"] + (hasExamples ? ["example"] : [])
        text += "| \(titles.joined(separator: " | ")) |\n|\(String(repeating: "---|", count: titles.count))\n"
        for field in section.fields { text += row(field, withExample: hasExamples) }
        text += "\n"
    }

    private func row(_ field: SchemaFieldShape, withExample hasExample: Bool) -> String {
        let defaultCell = field.isRequired ? "required" : field.defaultText.map { "`\($0)`" } ?? ""
        let example = hasExample ? [field.example.map { "`\(field.key): \($0)`" } ?? ""] : []
        let cells = ["`\(field.key)`", kind(of: field.shape), defaultCell, field.documentation] + example
        return "| " + cells.map { $0.replacing("|", with: "\\|") }.joined(separator: " | ") + " |\n"
    }

    private func kind(of shape: SchemaShape) -> String {
        switch shape {
        case .scalar, .dictionary, .object, .tagged: shape.summary
        case .array(.scalar(let expected, _), let count):
            "an array of \(count.lowerBound) to \(count.upperBound) elements, each \(expected)"
        case .array: shape.summary
        case .shorthand(let shorthand, let full): "\(kind(of: shorthand)), or \(kind(of: full))"
        }
    }
}
