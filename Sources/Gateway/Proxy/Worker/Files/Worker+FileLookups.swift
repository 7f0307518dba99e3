import HTTP
import Model
import Posix

/// The step that finds the file for a request, and decides what the client gets of it.
extension Worker where E: ~Copyable {
    mutating func findFile(in source: FileSource, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>)
        -> StepResult
    {
        if request.pointee.steps.hasNoFile { return .next }
        let selector = FileSelector(
            source: source, store: files.store, parsed: parsed,
            path: parsed.head.normalizedPath(of: parsed.bytes, fields),
            request: request, context: files[request], buffer: scratch.head, now: now)
        switch selector.select(fields, { protectedPath(of: $0, in: source, parsed, request) }) {
        case .respond(let result): return result
        case .send:
            let admission = limitRequestsPerAddress(request)
            return admission.isNext ? .sendFile : admission
        case .lookUp(let path): return startLookup(of: path, in: source, parsed, request)
        case .forward(let script):
            var output = HeadWriter(scratch.lines)
            script?.save(to: &output)
            guard let parameters = output.bytes else { return .respond(.invalidRequest(.targetTooLong)) }
            buffers.append(parameters, to: &request.pointee.steps.script)
            files.end(request)
            request.pointee.steps.hasNoFile = true
            return .next
        }
    }

    @inline(never)
    private func protectedPath(
        of name: UnsafeRawBufferPointer, in source: FileSource, _ parsed: ParsedRequest,
        _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeRawBufferPointer? {
        guard let table = request.pointee.table, let plan = request.pointee.plan else { return nil }
        return table.pointee.router.protectedPath(
            ofFile: name, after: source.skippedSegments(of: plan), on: request.pointee.planIndex,
            parsed.head, of: parsed.bytes, fields, listener: clients[request.pointee.client].pointee.listenerNameHash,
            headers: forwarded(parsed, request).uneditedHeaders(parsed, scratch))
    }

    @inline(never)
    private mutating func startLookup(
        of path: UnsafeRawBufferPointer, in source: FileSource, _ parsed: ParsedRequest,
        _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        let (store, path) = (files.store, Array(path))
        let needsTag = FileRequestFields.needsTag(parsed.head, of: parsed.bytes, fields)
        guard
            let suspension = startFileJob(
                for: request, in: source.settings.root, { .lookup(store.lookUp(path, in: source, needsTag: needsTag)) })
        else {
            return .respond(with: .file(.unavailable))
        }
        return .suspend(suspension)
    }

    /// Makes the request wait for a disk thread. Returns nil if too many jobs are queued.
    mutating func startFileJob(
        for request: UnsafeMutablePointer<Request>, in root: String, _ job: @escaping @Sendable () -> FileJobResult
    )
        -> SuspendedRequestHandle?
    {
        let suspension = makeSuspension(of: request)
        guard submitDiskJob(in: root, { .fileJobFinished(suspension, job()) }) else { return nil }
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
