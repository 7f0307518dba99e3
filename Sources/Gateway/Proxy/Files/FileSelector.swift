import HTTP
import Model
import Posix

/// Decides what a request on a route with `files` gets: a file or its part, a script, or the upstream's response.
struct FileSelector {
    enum Decision {
        case respond(StepResult)
        /// The client gets the file that the context describes.
        case send
        /// A disk thread has to look up this path, and the request then comes here again.
        case lookUp(UnsafeRawBufferPointer)
        /// The upstream gets the request. Only a FastCGI upstream needs a script.
        case forward(ScriptLocation?)
    }

    /// Returns the own path of a file below the root, if that has stricter access rules than the request's route.
    typealias PathCheck = (_ name: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer?

    let source: FileSource
    let store: FileStore
    let parsed: ParsedRequest
    /// The normalized path of the request.
    let path: UnsafeRawBufferPointer
    let request: UnsafeMutablePointer<Request>
    let context: UnsafeMutablePointer<FileContext>
    /// Holds the decoded path, and then the header lines of a local response.
    let buffer: UnsafeMutableRawBufferPointer
    let now: Instant

    private var isRetrieval: Bool { parsed.head.traits.method == .get || parsed.head.traits.method == .head }
    private var segments: Int { source.skippedSegments(of: request.pointee.plan) }
    private var fastCGI: CompiledFastCGISettings? { request.pointee.upstream?.pointee.fastCGI?.pointee }

    func select(_ fields: borrowing HeaderFieldTable, _ protectedPath: PathCheck) -> Decision {
        if !isRetrieval, fastCGI == nil {
            let allow: StaticString = "Allow: GET, HEAD\r\n"
            return source.hasUpstream
                ? .forward(nil) : .respond(.respondWithLines(.file(.methodNotAllowed), allow.buffer))
        }
        let named = UnsafeRawBufferPointer(rebasing: path[..<source.scriptEnd(in: path, after: segments)])
        switch source.target(of: named, after: segments, into: buffer) {
        case .hidden where !source.hasUpstream && !source.settings.isFallbackError: return refuse(.notFound)
        case .hidden, .noFile:
            return context.pointee.usesFallback
                ? find(path, fields, protectedPath) : fallBack(from: path, fields, protectedPath)
        case .root where source.hasUpstream && (fastCGI == nil || !isRetrieval):
            return fallBack(from: path, fields, protectedPath)
        case .root: return redirect(to: path, suffix: "/", status: FileTarget.redirectStatus)
        case .path(let name): return find(name, fields, protectedPath)
        }
    }

    private func find(
        _ requested: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, _ protectedPath: PathCheck
    ) -> Decision {
        if context.pointee.hasFailed {
            return source.hasUpstream && fastCGI == nil ? .forward(nil) : refuse(.unavailable)
        }
        let usesFallback = context.pointee.usesFallback
        let name = usesFallback ? source.fallback : requested
        guard let lookup = context.pointee.lookup ?? store.recentLookup(of: name, in: source, at: now) else {
            return .lookUp(name)
        }
        context.pointee.lookup = lookup
        switch lookup.outcome {
        case .file where isRetrieval:
            // Access was decided on the request's path, but an index or fallback also has a path of its own.
            if usesFallback || lookup.name.count != name.count, !source.isExact,
                let ownPath = protectedPath(lookup.name)
            {
                return context.pointee.isError ? refuse(.notFound) : redirect(to: ownPath, suffix: "", status: 302)
            }
            if !lookup.originalName.isEmpty, !source.isExact, protectedPath(lookup.originalName) != nil {
                return refuse(.notFound)
            }
            return selectResponse(from: lookup, fields) ?? .lookUp(name)
        case .script where canRun(lookup.name):
            let pathInfo = UnsafeRawBufferPointer(rebasing: path[source.scriptEnd(in: path, after: segments)...])
            let isOwnPath = pathInfo.isEmpty && lookup.name.count == name.count
            if !isOwnPath, isProtected(lookup.name, protectedPath) {
                return .respond(.respond(with: .ambiguousRequest))
            }
            return .forward(ScriptLocation(root: lookup.root, name: lookup.name, prefix: prefix, pathInfo: pathInfo))
        case .forbidden: return refuse(.forbidden)
        // The normalized path never starts with two slashes, which would name another host.
        case .directory where !usesFallback && !RouteFiles.isScript(name) && servesIndex(lookup.name):
            return redirect(to: path, suffix: "/", status: isRetrieval ? FileTarget.redirectStatus : 308)
        case .file, .script, .directory, .missing: return fallBack(from: requested, fields, protectedPath)
        }
    }

    private func canRun(_ script: UnsafeRawBufferPointer) -> Bool {
        fastCGI.map { !$0.runsOnlyScript || script.equalsExactly($0.script) } ?? false
    }

    private func servesIndex(_ index: UnsafeRawBufferPointer) -> Bool {
        source.hasUpstream && RouteFiles.isScript(index) ? canRun(index) : isRetrieval
    }

    /// A script has many URLs, and none of them may be laxer than its own. The upstream's own script is exempt,
    /// because it serves every page, and tells them apart by the URL that the routes have seen.
    private func isProtected(_ script: UnsafeRawBufferPointer, _ protectedPath: PathCheck) -> Bool {
        !source.isExact && fastCGI?.script.equalsExactly(script) != true && protectedPath(script) != nil
    }

    /// The route's own part of the path, by which scripts know themselves too.
    private var prefix: UnsafeRawBufferPointer {
        let prefix = path[..<(source.showsPrefix ? RawPathPrefixLocator.restOffset(of: path, after: segments) : 0)]
        return UnsafeRawBufferPointer(rebasing: prefix.last == .slash ? prefix.dropLast() : prefix)
    }

    private func fallBack(
        from requested: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, _ protectedPath: PathCheck
    ) -> Decision {
        if source.hasUpstream { return fastCGI.map { runDefaultScript($0.script) } ?? .forward(nil) }
        guard !context.pointee.usesFallback, !source.fallback.isEmpty else { return refuse(.notFound) }
        let isError = source.settings.isFallbackError
        guard isError || FileRequestFields.wantsPage(parsed.head, of: parsed.bytes, fields, path: requested) else {
            return refuse(.notFound)
        }
        (context.pointee.usesFallback, context.pointee.isError, context.pointee.lookup) = (true, isError, nil)
        return find(requested, fields, protectedPath)
    }

    private func runDefaultScript(_ script: UnsafeRawBufferPointer) -> Decision {
        if context.pointee.hasFailed { return refuse(.unavailable) }
        // Any lookup tells where the root leads.
        context.pointee.lookup = context.pointee.lookup ?? store.recentLookup(of: script, in: source, at: now)
        return context.pointee.lookup.map { .forward(ScriptLocation(root: $0.root, prefix: prefix)) } ?? .lookUp(script)
    }

    /// Chooses the variant and its part. Returns nil if a disk thread has to open the file first.
    private func selectResponse(from lookup: FileLookup, _ fields: borrowing HeaderFieldTable) -> Decision? {
        let (head, bytes) = (parsed.head, parsed.bytes)
        let coding =
            lookup.codings.isEmpty
            ? nil : AcceptEncodingPreferences.negotiate(lookup.codings, for: head, of: bytes, fields)
        let index = lookup.variants.firstIndex { $0.coding == coding } ?? 0
        let variant = lookup.variants[index]
        // Only a disk thread knows whether a large file has been hashed since the lookup.
        let isOpen = !context.pointee.openFiles.isEmpty
        if variant.etag == nil, !isOpen { return nil }
        let compression: RepresentationCompression = request.pointee.response.coding.map { .possibly($0) } ?? .never
        switch context.pointee.isError ? true : variant.meetsPreconditions(of: head, bytes, fields, compression) {
        case true?: break
        case false?: return refuse(.preconditionFailed)
        case nil: return refuse(.unavailable)
        }
        let part = context.pointee.isError ? .full : variant.requestedPart(for: head, bytes, fields, compression)
        switch part {
        case .notModified: break
        case .full, .range: if variant.content == nil, !isOpen, head.traits.method == .get { return nil }
        case .unsatisfiableRange:
            var output = HeadWriter(buffer)
            _ = part.writeContentRange(ofLength: variant.size, to: &output)
            return .respond(.respond(with: .file(.rangeNotSatisfiable), adding: output))
        }
        (context.pointee.variant, context.pointee.part) = (index, part)
        // The other variants would count against the limit on open files for as long as the download takes.
        for other in context.pointee.openFiles.indices where other != index { context.pointee.openFiles[other] = nil }
        return .send
    }

    private func refuse(_ refusal: FileRefusal) -> Decision {
        guard refusal == .notFound else { return .respond(.respond(with: .file(refusal))) }
        // The file may be part of a release that has yet to reach this node, so a CDN must not keep the error.
        let lines: StaticString = "Cache-Control: no-cache\r\n"
        return .respond(.respondWithLines(.file(.notFound), lines.buffer))
    }

    /// A directory needs its final slash, without which the relative links in its index would miss.
    private func redirect(to path: UnsafeRawBufferPointer, suffix: StaticString, status: UInt16) -> Decision {
        var output = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: buffer[..<BufferPool.smallCapacity]))
        output.write("Location: ")
        output.write(path)
        output.write(suffix)
        if parsed.head.hasQuery {
            output.write("?")
            output.write(parsed.head.query, of: parsed.bytes)
        }
        output.write("\r\n")
        return .respond(.respond(with: .redirected(status), adding: output))
    }
}
