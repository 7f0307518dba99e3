import Configuration
import HTTP
import Model
import Posix

/// A parsed request that reads or changes the configuration's files.
package struct ConfigurationOperation: Sendable {
    package indirect enum Action: Sendable {
        /// Reads a file at the given revision, or in force if the revision is nil.
        case read(ConfigurationRevision?, asJSON: Bool)
        case history
        /// Compares two revisions. `from` defaults to the previous revision and `to` to the active one.
        case diff(from: ConfigurationRevision?, to: ConfigurationRevision?)
        case listParts
        case listRoutes
        case explain(RequestToExplain, assuming: [ConfigurationFile])
        /// Unless `expected` is nil, the files must not have changed since one of these revisions.
        case apply(ConfigurationUpload, expected: [ConfigurationRevision]?)
        case rollBack(to: ConfigurationRevision?, expected: [ConfigurationRevision]?)
    }

    /// The file that the query parameter `part` names. A limited token is admitted by it, so nothing else in the
    /// request may select another file.
    package var part: String?
    package var action: Action
    package var consistency: AdminServices.Consistency
}

extension ParsedAdminOperation {
    static func configuration(_ action: ConfigurationOperation.Action, _ request: AdminRequest) throws(Rejection)
        -> ParsedAdminOperation
    {
        .configuration(
            ConfigurationOperation(part: try part(request), action: action, consistency: try consistency(request)))
    }

    static func reading(_ request: AdminRequest) throws(Rejection) -> ConfigurationOperation.Action {
        guard [nil, "json5", "json"].contains(request.query["format"]) else {
            throw rejection(400, "invalid parameter format", "use json5 or json")
        }
        return .read(try revision(in: request, "revision"), asJSON: request.query["format"] == "json")
    }

    static func upload(_ request: AdminRequest) throws(Rejection) -> ConfigurationOperation.Action {
        guard let source = String(validating: request.body, as: UTF8.self) else {
            throw rejection(400, "the configuration is not UTF-8", "send it as UTF-8 text")
        }
        let part = try part(request)
        let file = ConfigurationFile(
            name: part ?? PartName.main, source: source, displayName: request.query["name"] ?? part ?? "configuration")
        return try submission(ConfigurationUpload(files: [file], author: request.author), request)
    }

    static func filesUpload(_ request: AdminRequest) throws(Rejection) -> ConfigurationOperation.Action {
        var upload = ConfigurationUpload(files: try files(request), author: request.author)
        guard [nil, "true", "false"].contains(request.query["prune"]) else {
            throw rejection(400, "invalid parameter prune", "use true or false, or omit it")
        }
        upload.prunes = request.query["prune"] == "true"
        return try submission(upload, request)
    }

    static func partRemoval(_ request: AdminRequest) throws(Rejection) -> ConfigurationOperation.Action {
        guard let part = try part(request), part != PartName.main else {
            throw rejection(400, "only a part can be removed", "name it, as in ?part=shop")
        }
        var upload = ConfigurationUpload(files: [], author: request.author)
        upload.removedParts = [part]
        return try submission(upload, request)
    }

    static func files(_ request: AdminRequest) throws(Rejection) -> [ConfigurationFile] {
        let example = "{\"files\": [{\"part\": \"shop\", \"text\": \"{ routes: [] }\"}]}"
        let files = try decodeBody(FilesDocument.self, in: request, example: example).files
        guard 1...GatewayConfiguration.Limit.parts + 1 ~= files.count, Set(files.map(\.part)).count == files.count
        else {
            throw rejection(
                400, "invalid list of files",
                "send the main file, up to \(GatewayConfiguration.Limit.parts) parts, or both, each once")
        }
        for file in files {
            try checkPartName(file.part)
            if let part = request.query["part"], file.part != part {
                throw rejection(400, "the body has a file other than part \(part)", "send only that part")
            }
        }
        return files.map { ConfigurationFile(name: $0.part, source: $0.text, displayName: $0.name ?? $0.part) }
    }

    private static func submission(_ upload: ConfigurationUpload, _ request: AdminRequest) throws(Rejection)
        -> ConfigurationOperation.Action
    {
        var upload = upload
        upload.message = request.query["message"] ?? ""
        return .apply(upload, expected: try expectedRevisions(request))
    }

    private static func part(_ request: AdminRequest) throws(Rejection) -> String? {
        if let part = request.query["part"] { try checkPartName(part) }
        return request.query["part"]
    }

    private static func checkPartName(_ name: String) throws(Rejection) {
        guard !Schema<String>.isName(name) else { return }
        throw rejection(
            400, "\(quoted(name)) is not the name of a part",
            "use 1 to 64 letters, digits, `-`, `_` or `.`, and begin with a letter or digit")
    }
}
