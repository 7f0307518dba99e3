import HTTP
import Model

/// Builds the hint for an unknown key. It never advises removing the key, which may be all that protects a route.
enum UnknownKeyHint {
    static func text(for key: String, among known: [String]) -> String {
        if key == "unconverted" {
            return
                "`gwnode convert` left this for you to decide; write the setting by hand or do without it, and then remove the key"
        }
        let specific =
            SpellingCorrector.closest(to: key, among: known) != nil
            ? nil : ForeignConfigurationKeyHints.hint(for: key, among: known) ?? hint(forMisplaced: key)
        return specific
            ?? SchemaReadingContext.suggestion(
                for: key, among: known, else: "`gwnode reference` lists the keys that are allowed here")
    }

    private static func hint(forMisplaced key: String) -> String? {
        guard let places = places[key], places.count <= 2 else { return nil }
        return "\(quoted(key)) belongs \(places.sorted().joined(separator: ", or "))"
    }

    /// The objects in which each key of the two files is valid.
    private static let places: [String: Set<String>] = {
        var places: [String: Set<String>] = [:]
        func collect(_ shape: SchemaShape, at path: String, in file: String, condition: String = "") {
            switch shape {
            case .scalar: break
            case .array(let element, _): collect(element, at: path + "[]", in: file)
            case .dictionary(let element): collect(element, at: path + ".*", in: file)
            case .shorthand(_, let full): collect(full, at: path, in: file)
            case .tagged(let tag, let alternatives):
                for (keyword, fields) in alternatives {
                    for field in fields {
                        let isOwn = alternatives.values.count { $0.contains { $0.key == field.key } } == 1
                        collect(
                            .object([field]), at: path, in: file,
                            condition: isOwn ? " with \(tag): \(quoted(keyword))" : "")
                    }
                }
            case .object(let fields):
                for field in fields {
                    let place = path.isEmpty ? "at the top of the \(file)" : "in the \(file)'s \(path)\(condition)"
                    places[field.key, default: []].insert(place)
                    guard field.documentsNestedKeys else { continue }
                    collect(field.shape, at: path.isEmpty ? field.key : "\(path).\(field.key)", in: file)
                }
            }
        }
        collect(GatewayConfiguration.schema.shape, at: "", in: "gateway file")
        collect(NodeConfiguration.schema.shape, at: "", in: "node file")
        return places
    }()
}
