import HTTP
import Model
import Posix

/// The step that finds the file for a request, and decides what the client gets of it.
extension Worker where E: ~Copyable {
    mutating func findFile(in source: FileSource, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>)
        -> StepResult
    {
        let method = parsed.head.traits.method
        guard method == .get || method == .head else {
            let allow: StaticString = "Allow: GET, HEAD\r\n"
            return .respondWithLines(.file(.methodNotAllowed), allow.buffer)
        }
        let normalized = parsed.head.normalizedPath(of: parsed.bytes, fields)
        let segments = request.pointee.plan?.pointee.segmentCount ?? 0
        switch source.target(of: normalized, after: segments, into: scratch.head) {
        case .hidden: return .respond(with: .file(.notFound))
        case .noFile where files[request].pointee.usesFallback:
            return findFile(at: normalized, in: source, parsed, request)
        case .noFile: return fallBack(from: normalized, in: source, parsed, request)
        case .root: return redirectToDirectory(parsed)
        case .path(let path): return findFile(at: path, in: source, parsed, request)
        }
    }

    private mutating func findFile(
        at requested: UnsafeRawBufferPointer, in source: FileSource, _ parsed: ParsedRequest,
        _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        let context = files[request]
        if context.pointee.hasFailed { return .respond(with: .file(.unavailable)) }
        let usesFallback = context.pointee.usesFallback
        let path = usesFallback ? source.fallback : requested
        guard let lookup = context.pointee.lookup ?? files.store.recentLookup(of: path, in: source, at: now) else {
            return startLookup(of: path, in: source, request)
        }
        switch lookup.outcome {
        case .file:
            if usesFallback || lookup.name.count != path.count, !source.isExact,
                let ownPath = protectedPath(of: lookup, parsed, request)
            {
                return redirect(to: ownPath, suffix: "", status: 302, parsed)
            }
            context.pointee.lookup = lookup
            return selectResponse(from: lookup, parsed, request) ?? startLookup(of: path, in: source, request)
        case .forbidden: return .respond(with: .file(.forbidden))
        case .directory where !usesFallback: return redirectToDirectory(parsed)
        case .directory, .missing: return fallBack(from: requested, in: source, parsed, request)
        }
    }

    /// Access was decided on the request's path, but an index or fallback also has a path of its own.
    @inline(never)
    private func protectedPath(of file: FileLookup, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>)
        -> UnsafeRawBufferPointer?
    {
        guard let table = request.pointee.table, let plan = request.pointee.plan else { return nil }
        return table.pointee.router.protectedPath(
            ofFile: file.name, after: plan.pointee.segmentCount, on: Int32(plan - table.pointee.plans.baseAddress!),
            parsed.head, of: parsed.bytes, fields, listener: clients[request.pointee.client].pointee.listenerNameHash,
            headers: forwarded(parsed, request).uneditedHeaders(parsed, scratch))
    }

    private mutating func fallBack(
        from requested: UnsafeRawBufferPointer, in source: FileSource, _ parsed: ParsedRequest,
        _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        let context = files[request]
        guard !context.pointee.usesFallback, !source.fallback.isEmpty,
            FileRequestFields.wantsPage(parsed.head, of: parsed.bytes, fields, path: requested)
        else { return .respond(with: .file(.notFound)) }
        (context.pointee.usesFallback, context.pointee.lookup) = (true, nil)
        return findFile(at: requested, in: source, parsed, request)
    }

    /// Chooses the variant and its part. Returns nil if a disk thread has to open the file first.
    private mutating func selectResponse(
        from lookup: FileLookup, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult? {
        let (context, head, bytes) = (files[request], parsed.head, parsed.bytes)
        let coding =
            lookup.codings.isEmpty
            ? nil : AcceptEncodingPreferences.negotiate(lookup.codings, for: head, of: bytes, fields)
        let index = lookup.variants.firstIndex { $0.coding == coding } ?? 0
        let variant = lookup.variants[index]
        // Only a disk thread knows whether a large file has been hashed since the lookup.
        let isOpen = !context.pointee.openFiles.isEmpty
        if variant.etag == nil, !isOpen { return nil }
        let compression: RepresentationCompression = request.pointee.response.coding.map { .possibly($0) } ?? .never
        switch variant.meetsPreconditions(of: head, bytes, fields, compression) {
        case true?: break
        case false?: return .respond(with: .file(.preconditionFailed))
        case nil: return .respond(with: .file(.unavailable))
        }
        let part = variant.requestedPart(for: head, bytes, fields, compression)
        switch part {
        case .notModified: break
        case .full, .range: if variant.content == nil, !isOpen, head.traits.method == .get { return nil }
        case .unsatisfiableRange:
            var output = scratch.responseLines
            _ = part.writeContentRange(ofLength: variant.size, to: &output)
            return .respond(with: .file(.rangeNotSatisfiable), adding: output)
        }
        (context.pointee.variant, context.pointee.part) = (index, part)
        // The other variants would count against the limit on open files for as long as the download takes.
        for other in context.pointee.openFiles.indices where other != index { context.pointee.openFiles[other] = nil }
        let admission = limitRequestsPerAddress(request)
        return admission.isNext ? .sendFile : admission
    }

    /// Adds the final slash, without which the relative links in the directory's index would miss. The normalized path
    /// never starts with two slashes, which would name another host.
    private func redirectToDirectory(_ parsed: ParsedRequest) -> StepResult {
        let path = parsed.head.normalizedPath(of: parsed.bytes, fields)
        return redirect(to: path, suffix: "/", status: FileTarget.redirectStatus, parsed)
    }

    private func redirect(
        to path: UnsafeRawBufferPointer, suffix: StaticString, status: UInt16, _ parsed: ParsedRequest
    ) -> StepResult {
        var output = scratch.responseLines
        output.write("Location: ")
        output.write(path)
        output.write(suffix)
        if parsed.head.hasQuery {
            output.write("?")
            output.write(parsed.head.query, of: parsed.bytes)
        }
        output.write("\r\n")
        return .respond(with: .redirected(status), adding: output)
    }

    @inline(never)
    private mutating func startLookup(
        of path: UnsafeRawBufferPointer, in source: FileSource, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        let (store, path) = (files.store, Array(path))
        guard let suspension = startFileJob(for: request, { .lookup(store.lookUp(path, in: source)) }) else {
            return .respond(with: .file(.unavailable))
        }
        return .suspend(suspension)
    }

    /// Makes the request wait for a disk thread. Returns nil if too many jobs are queued.
    mutating func startFileJob(
        for request: UnsafeMutablePointer<Request>, _ job: @escaping @Sendable () -> FileJobResult
    )
        -> SuspendedRequestHandle?
    {
        let suspension = makeSuspension(of: request)
        guard submitDiskJob({ .fileJobFinished(suspension, job()) }) else { return nil }
        request.pointee.steps.suspensionID = suspension.suspensionID
        setTimer(.fileJob, request, files.store.limits.diskTimeout)
        return suspension
    }

    mutating func finishFileJob(_ suspension: SuspendedRequestHandle, _ result: FileJobResult) {
        guard let request = request(waitingAs: suspension) else { return }
        request.pointee.timer = .none
        switch result {
        case .lookup(let reply):
            let context = files[request]
            (context.pointee.lookup, context.pointee.hasFailed) = (reply?.lookup, reply == nil)
            context.pointee.openFiles = reply?.openFiles ?? []
            resume(suspension, .fileLookup)
        case .part(let bytes):
            request.pointee.steps.suspensionID = 0
            sendFilePart(bytes, request)
        }
    }

    mutating func handleFileJobTimeout(_ request: UnsafeMutablePointer<Request>) {
        let suspension = SuspendedRequestHandle(
            worker: index, request: request.pointee.slot, suspensionID: request.pointee.steps.suspensionID)
        finishFileJob(suspension, request.pointee.response.status == 0 ? .lookup(nil) : .part(nil))
    }
}
