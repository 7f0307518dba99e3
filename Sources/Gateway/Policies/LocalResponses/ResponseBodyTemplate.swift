/// A compiled template for a response body that the operator has configured, together with its content type.
struct ResponseBodyTemplate {
    let type: UnsafeRawBufferPointer
    private let body: CompiledTemplate
    private let form: EscapingContext

    init(_ body: Template, type: String, in memory: MemoryArena) {
        self.type = memory.copy(type)
        self.body = CompiledTemplate(body, in: memory)
        form = EscapingContext(contentType: type)
    }

    var isFixed: Bool { body.isFixed }

    func write(_ facts: RequestVariables?, to output: inout HeadWriter) { body.write(facts, as: form, to: &output) }
}

/// The compiled custom error pages of a route.
struct ErrorPages {
    private struct Page {
        var statuses: ClosedRange<UInt16>
        var replacesBackends: Bool
        var text: ResponseBodyTemplate
    }

    private let pages: UnsafeBufferPointer<Page>

    init(_ pages: [ErrorPage], in memory: MemoryArena) {
        self.pages = memory.copy(
            pages.map { page in
                Page(
                    statuses: UInt16(page.statuses.lowerBound)...UInt16(page.statuses.upperBound),
                    replacesBackends: page.ofBackends, text: ResponseBodyTemplate(page.body, type: page.type, in: memory))
            })
    }

    var areFixed: Bool { pages.allSatisfy(\.text.isFixed) }

    /// Returns the error page for a status code, or nil if none is configured.
    func page(for status: UInt16) -> ResponseBodyTemplate? { pages.first { $0.statuses.contains(status) }?.text }

    /// Whether a backend's response with this status is replaced by an error page.
    func replaceBackends(answer status: UInt16) -> Bool {
        pages.first { $0.statuses.contains(status) }?.replacesBackends ?? false
    }
}
