import HTTP
import Model

/// A compiled template for a response body that the operator has configured, together with its content type.
struct ResponseBodyTemplate {
    let contentType: UnsafeRawBufferPointer
    private let body: CompiledTemplate
    private let escaping: EscapingContext

    init(_ body: Template, type: String, in arena: MemoryArena) {
        self.contentType = arena.copy(type)
        self.body = CompiledTemplate(body, in: arena)
        escaping = EscapingContext(contentType: type)
    }

    var isConstant: Bool { body.isConstant }

    func write(_ variables: RequestVariables?, to output: inout HeadWriter) {
        body.write(variables, as: escaping, to: &output)
    }
}

/// The compiled custom error pages of a route.
struct ErrorPages {
    private struct Page {
        var statuses: ClosedRange<UInt16>
        var replacesBackendResponses: Bool
        var body: ResponseBodyTemplate
    }

    private let pages: UnsafeBufferPointer<Page>

    init(_ pages: [ErrorPage], in arena: MemoryArena) {
        self.pages = arena.copy(
            pages.map { page in
                Page(
                    statuses: UInt16(page.statuses.lowerBound)...UInt16(page.statuses.upperBound),
                    replacesBackendResponses: page.replacesBackendErrors,
                    body: ResponseBodyTemplate(page.body, type: page.type, in: arena))
            })
    }

    var areConstant: Bool { pages.allSatisfy(\.body.isConstant) }

    /// Returns the error page for a status code, or nil if none is configured.
    func page(for status: UInt16) -> ResponseBodyTemplate? { pages.first { $0.statuses.contains(status) }?.body }

    /// Whether a backend's response with this status is replaced by an error page.
    func replacesBackendResponse(withStatus status: UInt16) -> Bool {
        pages.first { $0.statuses.contains(status) }?.replacesBackendResponses ?? false
    }
}
