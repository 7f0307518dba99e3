import Posix

/// Collects the `notify` commands in the one script of `addressHook`.
struct KeepalivedHooks {
    private let proxies: [String]
    private let draft: Draft
    private var script: [String] = []
    /// All nodes get the same script, so each hook comes from the first machine that has it.
    private var commands: [String: String] = [:]

    init(proxies: [String], draft: Draft) {
        self.proxies = proxies
        self.draft = draft
    }

    /// - Parameter block: The instance's own block, or that of its group.
    mutating func add(of block: Directive, for instance: VRRPInstance) {
        // A hook runs once for all addresses of an instance.
        guard let address = instance.addresses.first?.address else { return }
        let kind = block === instance.block ? "INSTANCE" : "GROUP"
        for (event, state) in [("held \(address)", "MASTER"), ("released \(address)", "BACKUP")] {
            if let line = block.all("notify_\(state.lowercased())").last { add(line, of: kind, on: event, passing: []) }
            if let line = block.all("notify").last {
                add(line, of: kind, on: event, passing: [kind, block.value, state, "\(instance.priority)"])
            }
        }
    }

    private mutating func add(_ line: Directive, of kind: String, on event: String, passing arguments: [String]) {
        let command = KeepalivedCommand(line.value.words, at: line)
        if command.mentions(anyOf: proxies) {
            return line.report("it seems to control the replaced proxy, so it is left out; else see `addressHook`")
        }
        let words = [command.text(in: &draft.setup)] + arguments.map(shellQuoted)
        let key = "\(kind) \(line.name) \(event)"
        if let first = commands[key] {
            if first != line.value { line.report(Note.otherCommand) }
            return
        }
        commands[key] = line.value
        script.append(#"if [ "$1 $2" = "\#(event)" ]; then \#(words.joined(separator: " ")); fi"#)
    }

    func finish() {
        guard !script.isEmpty else { return }
        let path = draft.setup.script("moved", script)
        draft.setup.nodeSettings["addressHook"] = ["path": path]
    }
}
