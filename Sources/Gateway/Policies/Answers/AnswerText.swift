/// A compiled template for a response body that the operator has configured, together with its content type.
struct AnswerText {
    let type: UnsafeRawBufferPointer
    private let body: CompiledText
    private let form: TextForm

    init(_ body: RequestText, type: String, in memory: PlanMemory) {
        self.type = memory.copy(type)
        self.body = CompiledText(body, in: memory)
        form = TextForm(contentType: type)
    }

    var isFixed: Bool { body.isFixed }

    func write(_ facts: RequestFacts?, to output: inout HeadOutput) { body.write(facts, as: form, to: &output) }
}

/// The compiled custom error pages of a route.
struct ErrorPages {
    private struct Page {
        var statuses: ClosedRange<UInt16>
        var replacesBackends: Bool
        var text: AnswerText
    }

    private let pages: UnsafeBufferPointer<Page>

    init(_ pages: [ErrorPage], in memory: PlanMemory) {
        self.pages = memory.copy(
            pages.map { page in
                Page(
                    statuses: UInt16(page.statuses.lowerBound)...UInt16(page.statuses.upperBound),
                    replacesBackends: page.ofBackends, text: AnswerText(page.body, type: page.type, in: memory))
            })
    }

    var areFixed: Bool { pages.allSatisfy(\.text.isFixed) }

    /// Returns the error page for a status code, or nil if none is configured.
    func page(for status: UInt16) -> AnswerText? { pages.first { $0.statuses.contains(status) }?.text }

    /// Whether a backend's response with this status is replaced by an error page.
    func replaceBackends(answer status: UInt16) -> Bool {
        pages.first { $0.statuses.contains(status) }?.replacesBackends ?? false
    }
}
