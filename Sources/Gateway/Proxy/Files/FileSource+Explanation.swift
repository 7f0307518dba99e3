import HTTP
import Model

extension FileSource {
    /// Describes for `gwnode explain` which file a request gets. The status is nil if it depends on the disk, which
    /// may differ between nodes and is not read.
    func explain(
        _ request: SyntheticRequest, after segments: Int, fastCGI: FastCGISettings?, protectedPath: ([UInt8]) -> String?
    ) -> (
        decision: String, status: Int?
    ) {
        func describe(_ name: [UInt8]) -> String {
            guard !isExact, let ownPath = protectedPath(name) else { return path(of: name) }
            return "\(path(of: name)) by a redirect to \(ownPath), which has stricter access rules"
        }
        let (head, source) = (request.head, request.bytes)
        if hasUpstream { return (explainWithUpstream(request, after: segments, fastCGI), nil) }
        guard head.traits.method == .get || head.traits.method == .head else {
            return ("\(FileRefusal.methodNotAllowed.reason)", Int(FileRefusal.methodNotAllowed.status))
        }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: FileTarget.maxBytes, alignment: 1)
        defer { buffer.deallocate() }
        let normalized = head.normalizedPath(of: source, request.fields)
        switch target(of: normalized, after: segments, into: buffer) {
        case .hidden: return ("never served: a name starts with a dot", Int(FileRefusal.notFound.status))
        case .noFile:
            let reason = "no file: the path is too long, or has an encoded slash or control character"
            guard !fallback.isEmpty, FileRequestFields.wantsPage(head, of: source, request.fields, path: normalized)
            else { return (reason, Int(FileRefusal.notFound.status)) }
            return ("\(reason); the fallback \(describe(Array(fallback))), or else 404", nil)
        case .root:
            return (
                "\(settings.root) is a directory: redirect to the path with a slash", Int(FileTarget.redirectStatus)
            )
        case .path(let name):
            let tried: [[UInt8]] = names(for: Array(name))
            var candidates = tried.filter { !withholdsSource($0) && !settings.mayHavePrivateKey($0) }.map {
                describe($0)
            }
            let isPage =
                settings.isFallbackError || FileRequestFields.wantsPage(head, of: source, request.fields, path: name)
            if !fallback.isEmpty, isPage { candidates.append("the fallback \(describe(Array(fallback)))") }
            var note = fallback.isEmpty || isPage ? "" : " (the fallback is only for pages)"
            if tried.contains(where: withholdsSource) { note += " (PHP sources are sent only with sendPHPSources)" }
            return ((candidates + ["404"]).joined(separator: ", or else ") + note, nil)
        }
    }

    private func explainWithUpstream(_ request: SyntheticRequest, after segments: Int, _ fastCGI: FastCGISettings?)
        -> String
    {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: FileTarget.maxBytes, alignment: 1)
        defer { buffer.deallocate() }
        let normalized = request.head.normalizedPath(of: request.bytes, request.fields)
        let named = UnsafeRawBufferPointer(rebasing: normalized[..<scriptEnd(in: normalized, after: segments)])
        func run(_ script: String, _ fastCGI: FastCGISettings) -> String {
            "the script \(fastCGI.root ?? settings.root)/\(script)"
        }
        let last = fastCGI.map { run($0.script, $0) } ?? "the upstream's response"
        guard case .path(let name) = target(of: named, after: segments, into: buffer) else { return last }
        let isRetrieval = request.head.traits.method == .get || request.head.traits.method == .head
        let candidates = names(for: Array(name)).compactMap { name -> String? in
            if RouteFiles.isScript(name), let fastCGI {
                return fastCGI.runsOnlyScript ? nil : run(String(decoding: name, as: UTF8.self), fastCGI)
            }
            return isRetrieval && !withholdsSource(name) && !settings.mayHavePrivateKey(name) ? path(of: name) : nil
        }
        return (candidates + [last]).joined(separator: ", or else ")
    }
}
