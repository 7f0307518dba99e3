import HTTP
import Model

/// The compiled form of a `RouteRewrite`, which rewrites the path and host of requests.
struct PathRewrite {
    private enum Target {
        case unchanged
        /// Replaces the route's segments, and keeps the client's bytes after them.
        case prefix(CompiledTemplate, endsWithSlash: Bool)
        case whole(CompiledTemplate, hasQuery: Bool)
    }

    private let target: Target
    /// The `Host` to send to the backend, or empty to keep the client's.
    private let host: UnsafeRawBufferPointer
    /// The value of `X-Forwarded-Prefix`, which tells the backend its public path prefix.
    private let forwardedPrefix: CompiledTemplate?
    private let segmentCount: Int
    let reverse: ReverseRewrite
    let needsVariables: Bool
    /// Whether a placeholder shares its segment with other text, as in `{name}.{type}`.
    let joinsSegments: Bool

    init(_ route: Route, path: PathPattern, in arena: MemoryArena) {
        let rewrite = route.behavior.rewrite
        let publicPrefix = Template(prefixOf: path)
        if let whole = rewrite.path ?? (route.pathType == .exact ? rewrite.prefix : nil) {
            target = .whole(CompiledTemplate(whole, in: arena), hasQuery: whole.hasQuery)
        } else if let prefix = rewrite.prefix {
            let trimmed = prefix.withoutTrailingSlash
            target = .prefix(CompiledTemplate(trimmed, in: arena), endsWithSlash: trimmed != prefix)
        } else {
            target = .unchanged
        }
        host = arena.copy(rewrite.host ?? "")
        let isEdited: Bool = route.behavior.requestHeaders.editedNames.contains("x-forwarded-prefix")
        let sendsPrefix = rewrite.prefix != nil && !isEdited && !publicPrefix.parts.isEmpty
        forwardedPrefix = sendsPrefix ? CompiledTemplate(publicPrefix, in: arena) : nil
        segmentCount = path.prefixSegments.count
        reverse = ReverseRewrite(rewrite, publicPrefix: publicPrefix, backendPrefix: rewrite.backendPrefix, in: arena)
        needsVariables = rewrite.path != nil || !path.parameters.isEmpty
        joinsSegments = (rewrite.path ?? rewrite.prefix)?.joinsSegments ?? false
    }

    /// Records the rewritten host and path in `edits`. The path is written to `output`, and `buffer` is its storage.
    func apply(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ variables: RequestVariables, to edits: inout RequestHeadEdits, writingTo output: inout HeadWriter,
        in buffer: UnsafeMutableRawBufferPointer
    ) {
        if !host.isEmpty {
            edits.host = host
            for index in 0..<head.fieldCount where fields[index].known == .host { fields.drop(index) }
        }
        if head.isAsterisk { return }
        switch target {
        case .unchanged: return
        case .prefix(let prefix, let endsWithSlash):
            let path = UnsafeRawBufferPointer(rebasing: source[head.path.range])
            let rest = head.path.start + RawPathPrefixLocator.restOffset(of: path, after: segmentCount)
            prefix.write(variables, as: .pathSegment, to: &output)
            if endsWithSlash, rest == head.path.end { output.write(.slash) }
            edits.pathSuffix = HeadByteRange(from: rest, to: head.path.end)
        case .whole(let path, let hasQuery):
            path.writeURL(variables, to: &output)
            (edits.pathSuffix, edits.pathHasQuery) = (.empty, hasQuery)
        }
        edits.pathPrefix = UnsafeRawBufferPointer(rebasing: buffer[..<output.end])
    }

    func writeForwardedPrefix(_ variables: RequestVariables, to output: inout HeadWriter) {
        guard let forwardedPrefix else { return }
        output.write("X-Forwarded-Prefix: ")
        forwardedPrefix.write(variables, as: .pathSegment, to: &output)
        output.write("\r\n")
    }
}

extension RouteRewrite {
    /// The backend's counterpart of the route's path, or nil if the path is unchanged or the rewrite cannot be reversed.
    fileprivate var backendPrefix: Template? {
        guard let path else { return prefix?.withoutTrailingSlash }
        let start = Template(parts: path.parts.dropLast())
        let hasVariables = start.parts.contains { if case .variable = $0 { true } else { false } }
        return path.parts.last == .variable(.rest) && !hasVariables && !start.hasQuery
            ? start.withoutTrailingSlash : nil
    }
}

extension Template {
    /// Creates the template of a route's path without a trailing slash, so it is empty for `/`.
    fileprivate init(prefixOf path: PathPattern) {
        self.init(
            parts: path.prefixSegments.flatMap { segment -> [Part] in
                switch segment {
                case .literal(let text): [.text("/" + text)]
                case .parameter(let name, _): [.text("/"), .capture(Capture(.pathParameter, name))]
                }
            })
    }

    fileprivate var withoutTrailingSlash: Template {
        guard case .text(let text) = parts.last, text.hasSuffix("/") else { return self }
        return Template(parts: parts.dropLast() + [.text(String(text.dropLast()))])
    }

    fileprivate var hasQuery: Bool { texts.contains { $0.contains("?") } }

    fileprivate var joinsSegments: Bool {
        for (part, next) in zip(parts, parts.dropFirst()) {
            switch (part, next) {
            case (.text(let text), _) where text.contains("?"): return false
            case (.text(let text), _) where text.hasSuffix("/"): continue
            case (_, .text(let text)) where text.hasPrefix("/") || text.hasPrefix("?"): continue
            case (_, .variable(.rest)), (_, .variable(.path)): continue
            default: return true
            }
        }
        return false
    }
}
