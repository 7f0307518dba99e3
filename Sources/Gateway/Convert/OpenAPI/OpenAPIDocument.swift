import HTTP
import Model
import Posix

/// A path on a host.
struct OpenAPILocation: Hashable {
    /// Nil stands for the hosts that the user has given, or else for all hosts.
    let host: String?
    let path: OpenAPIPath
}

struct OpenAPIOperation {
    let method: String
    let location: OpenAPILocation
    let access: OpenAPIAccess
    /// The `operationId` if a route's name can be made from it, or else the method and the path.
    let identifier: String
    let summary: String?
    let source: Directive
}

/// The operations of an OpenAPI document.
struct OpenAPIDocument {
    private static let methods: [String] = "get put post delete options head patch trace".words
    private static let rootFields: [String] =
        "openapi info jsonSchemaDialect servers paths webhooks components security tags externalDocs".words
    private static let pathFields: [String] = methods + "summary description servers parameters".words
    private static let operationFields: [String] =
        ("tags summary description externalDocs operationId parameters requestBody responses callbacks deprecated "
        + "security servers").words
    private static let maxNameBytes: Int = 32

    /// The name of the part.
    let name: String
    let server: OpenAPIServer
    let security: OpenAPISecurity
    private(set) var operations: [OpenAPIOperation] = []
    /// The paths that have no operation.
    private(set) var emptyLocations: [OpenAPILocation] = []
    /// The first line of each field that OpenAPI does not define.
    private(set) var unknownFields: [String: Int] = [:]
    private var prefixFinder: OpenAPIPrefixes = OpenAPIPrefixes()
    private let reader: OpenAPIReader
    private let options: OpenAPIOptions
    private var defaultSecurity: JSON5Value?
    private var defaultTranslation: OpenAPISecurity.Translation?

    init(_ reader: OpenAPIReader, _ options: OpenAPIOptions) throws(SourceError) {
        self.reader = reader
        self.options = options
        let root: OpenAPIObject = try reader.object(reader.root, "an OpenAPI document")
        try Self.checkVersion(of: root, reader)
        name = try Self.name(of: root, options, reader)
        server = try Self.server(of: root, options, reader)
        security = OpenAPISecurity(try Self.schemes(of: root, reader), name: name, options, reader)
        // At the top, an empty list says no more than an absent one.
        defaultSecurity = root["security"].flatMap { list in list.content == .array([]) ? nil : list }
        try checkFields(of: root, among: Self.rootFields)
        if let paths = root["paths"] {
            for field in try reader.object(paths, "paths").fields where !field.name.hasPrefix("x-") {
                try addPath(field)
            }
        }
        guard !operations.isEmpty else { throw reader.error(at: reader.root.offset, "paths has no operation") }
        for scheme in options.authMethods.keys.sorted() + options.backendSchemes where !security.knows(scheme) {
            throw reader.error(
                at: reader.root.offset, "the document has no security scheme \(quoted(scheme)); correct the option")
        }
    }

    /// The prefixes below which the API lies.
    var prefixes: [OpenAPILocation] { prefixFinder.all }

    private static func checkVersion(of root: OpenAPIObject, _ reader: OpenAPIReader) throws(SourceError) {
        if let swagger = root["swagger"], root["openapi"] == nil {
            throw reader.error(
                at: swagger.offset,
                "this is Swagger 2.0, but only OpenAPI 3.0 and 3.1 are converted; upgrade the document first")
        }
        guard let value = root["openapi"] else {
            throw reader.error(at: reader.root.offset, "this is no OpenAPI document, because it lacks `openapi`")
        }
        let version: String = try reader.text(value, "openapi")
        guard ["3.0.", "3.1."].contains(where: (version + ".").hasPrefix) else {
            throw reader.error(at: value.offset, "only OpenAPI 3.0 and 3.1 are converted, not \(quoted(version))")
        }
    }

    private static func name(of root: OpenAPIObject, _ options: OpenAPIOptions, _ reader: OpenAPIReader)
        throws(SourceError) -> String
    {
        if let name = options.name { return name }
        guard let info = root["info"], let title = try reader.text("title", in: reader.object(info, "info")) else {
            return "api"
        }
        let words: [String] = title.utf8.prefix(maxNameBytes).split { byte in !byte.isASCIILetterOrDigit }.map { word in
            String(word: word).lowercased()
        }
        return words.isEmpty || words == [PartName.main] ? "api" : words.joined(separator: "-")
    }

    private static func server(of root: OpenAPIObject, _ options: OpenAPIOptions, _ reader: OpenAPIReader)
        throws(SourceError) -> OpenAPIServer
    {
        let isReplaced: Bool = !options.hosts.isEmpty && options.basePath != nil
        var server: OpenAPIServer =
            try OpenAPIServer(firstOf: isReplaced ? nil : root["servers"], reader) ?? OpenAPIServer()
        if !options.hosts.isEmpty { server.host = nil }
        if let basePath = options.basePath { server.basePath = OpenAPIServer.basePath(basePath) }
        return server
    }

    private static func schemes(of root: OpenAPIObject, _ reader: OpenAPIReader) throws(SourceError) -> OpenAPIObject {
        guard let components = root["components"], components.content != .null,
            let schemes = try reader.object(components, "components")["securitySchemes"], schemes.content != .null
        else { return OpenAPIObject() }
        return try reader.object(schemes, "securitySchemes")
    }

    /// A misplaced or misspelt `security` would leave its operations open.
    private mutating func checkFields(of object: OpenAPIObject, among known: [String]) throws(SourceError) {
        for field in object.fields where !field.name.hasPrefix("x-") && !known.contains(field.name) {
            guard !field.name.lowercased().contains("secur") else {
                throw reader.error(
                    at: field.offset,
                    "\(quoted(field.name)) has no meaning here; `security` belongs at the top or in an operation, "
                        + "and `securitySchemes` in `components`")
            }
            if unknownFields[field.name] == nil { unknownFields[field.name] = reader.line(at: field.offset).number }
        }
    }

    private mutating func addPath(_ path: OpenAPIObject.Field) throws(SourceError) {
        guard path.name.hasPrefix("/") else { throw reader.error(at: path.offset, "a path must start with a slash") }
        let item: OpenAPIObject = try reader.object(path.value, "a path")
        try checkFields(of: item, among: Self.pathFields)
        let pathServer: OpenAPIServer = try OpenAPIServer(firstOf: item["servers"], reader) ?? server
        let fields: [OpenAPIObject.Field] = item.fields.filter { field in Self.methods.contains(field.name) }
        if fields.isEmpty { emptyLocations.append(try addLocation(of: path, on: pathServer)) }
        for field in fields { try addOperation(field, of: path, on: pathServer) }
        guard operations.count + emptyLocations.count <= GatewayConfiguration.Limit.routes else {
            throw reader.error(at: path.offset, OpenAPIPart.tooManyRoutes)
        }
    }

    private mutating func addOperation(
        _ field: OpenAPIObject.Field, of path: OpenAPIObject.Field, on pathServer: OpenAPIServer
    ) throws(SourceError) {
        let object: OpenAPIObject = try reader.object(field.value, "an operation")
        try checkFields(of: object, among: Self.operationFields)
        let method: String = field.name.uppercased()
        let ownServer: OpenAPIServer = try OpenAPIServer(firstOf: object["servers"], reader) ?? pathServer
        let location: OpenAPILocation = try addLocation(of: path, on: ownServer)
        let translation: OpenAPISecurity.Translation = try translation(of: object)
        let source: Directive = Directive(
            ["\(method) \(path.name.truncated(toBytes: 120))"], at: reader.line(at: field.offset)
        ).used()
        for note in translation.notes + notes(on: path.name, ownServer) { source.report(note) }
        let identifier: String = try reader.text("operationId", in: object) ?? ""
        operations.append(
            OpenAPIOperation(
                method: method, location: location, access: translation.access,
                identifier: identifier.utf8.contains(where: \.isASCIILetterOrDigit)
                    ? identifier : field.name + path.name,
                summary: try reader.text("summary", in: object), source: source))
    }

    private mutating func translation(of operation: OpenAPIObject) throws(SourceError) -> OpenAPISecurity.Translation {
        if let own = operation["security"] { return try security.translate(own) }
        if defaultTranslation == nil, let defaultSecurity {
            defaultTranslation = try security.translate(defaultSecurity)
        }
        return defaultTranslation ?? OpenAPISecurity.Translation(access: .unstated)
    }

    /// A route with a host wins over a more specific one without, so either all routes name theirs or none does.
    private mutating func addLocation(of path: OpenAPIObject.Field, on own: OpenAPIServer) throws(SourceError)
        -> OpenAPILocation
    {
        let host: String? = server.host.map { inherited in own.host ?? inherited }
        let template: OpenAPIPath
        do throws(Unsupported) {
            template = try OpenAPIPath(own.basePath + path.name.prefix { $0 != "?" && $0 != "#" })
        } catch { throw reader.error(at: path.offset, "\(error)") }
        try reader.spend(template.segments.count, at: path.offset)
        let location: OpenAPILocation = OpenAPILocation(host: host, path: template)
        prefixFinder.add(location, baseDepth: own.basePath.utf8.count { byte in byte == .slash })
        return location
    }

    private func notes(on path: String, _ own: OpenAPIServer) -> [String] {
        var notes: [String] = []
        if path.contains("?") || path.contains("#") {
            notes.append("what follows ? or # is no part of a path, so the route does not test it")
        }
        if path.contains("*") || path.contains("+}") {
            notes.append("OpenAPI has no wildcards: a parameter matches one segment, and * only itself")
        }
        if let host = own.host, host != server.host {
            notes.append("it has a server of its own, but goes to the same upstream as the others")
        }
        return notes
    }
}
