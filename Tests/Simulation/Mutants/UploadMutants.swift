/// Bugs in uploads that a response overtakes. They undo fixes from the git history, and name their commits.
let uploadMutants: [Mutant] = [
    Mutant(
        name: "an upload ends with its early success", source: "d884934f", file: "Exchange/Exchange.swift",
        original: "if upload.isFinishing || upload.isDiscarding {",
        mutated: "if !MUTANT, upload.isFinishing || upload.isDiscarding {"),
    Mutant(
        name: "an upload outlasts only a success that keeps its connection", source: "1ca51be5",
        file: "Exchange/Exchange.swift", original: "if let progress, confirmsUpload(response) {",
        mutated: "if let progress, confirmsUpload(response), !MUTANT || response.isPersistent {"),
    Mutant(
        name: "the end of an early success waits for the upload", source: "697d22ba", file: "Exchange/Exchange.swift",
        original: "return [.endResponse, .awaitUpload,", mutated: "return [MUTANT ? [] : .endResponse, .awaitUpload,"),
    Mutant(
        name: "a stalled upload fails its complete response", source: "8ba34778", file: "Exchange/Exchange.swift",
        original: "case .responded: finish(with: .end)",
        mutated: "case .responded: MUTANT ? truncate(failure) : finish(with: .end)"),
    Mutant(
        name: "an early success says Connection: close to curl", source: "43a940df", file: "Exchange/Exchange.swift",
        original: "input == .arriving && upload.isFinishing",
        mutated: "!MUTANT && input == .arriving && upload.isFinishing"),
    Mutant(
        name: "a slow backend has only the time of a silent stream", source: "43a940df",
        file: "Exchange/Exchange.swift",
        original: "&& upload == .finishing(isBlocked: false)",
        mutated: "&& (MUTANT || upload == .finishing(isBlocked: false))"),
    Mutant(
        name: "a client's FIN cuts an upload whose end is in the socket", source: "9a2afdec",
        file: "Exchange/Exchange.swift", original: "var outlivesClient: Bool { phase",
        mutated: "var outlivesClient: Bool { !MUTANT && phase"),
    Mutant(
        name: "a backend's Connection: close does not reach the client", source: "9a2afdec",
        file: "Exchange/Exchange.swift", original: ".http11 && backendIntent == .staysOpen",
        mutated: ".http11 && (MUTANT || backendIntent == .staysOpen)"),
    Mutant(
        name: "a cut upload is logged as a success", source: "d77e55ce", file: "Exchange/Exchange.swift",
        original: "(upload == .cut ? .incompleteRequest", mutated: "(!MUTANT && upload == .cut ? .incompleteRequest"),
    Mutant(
        name: "an upload that the backend has refused is logged as cut", source: "770b67d9",
        file: "Exchange/Upload.swift", original: "Bool = progress == .lost &&",
        mutated: "Bool = (MUTANT || progress == .lost) &&"),
    Mutant(
        name: "a promised connection closes when the backend takes no more", source: "491bb6e9",
        file: "Exchange/Upload.swift", original: "input == .invited ?", mutated: "!MUTANT && input == .invited ?"),
]
