/// Turns tracked scripts and processes into upstreams whose health checks run programs.
struct KeepalivedChecks {
    struct Need {
        let upstream: String
        let line: Directive
        /// Without a weight, a failed check makes keepalived give the address up even if no other machine takes it.
        let isMandatory: Bool
        /// Whether the check works without the user completing its script.
        let isComplete: Bool
    }

    private let proxies: [String]
    private let draft: Draft
    /// The first definition of each name, because all nodes get the same checks.
    private var known: [String: (upstream: String, words: [String])] = [:]

    init(proxies: [String], draft: Draft) {
        self.proxies = proxies
        self.draft = draft
    }

    mutating func needs(of group: VRRPGroup, on machine: KeepalivedMachine) -> [Need] {
        Self.accountForInterfaces(of: group)
        var needs: [Need] = []
        for (list, kind) in [("track_script", "vrrp_script"), ("track_process", "vrrp_track_process")] {
            needs += group.tracked(list).converted { use in
                guard let block = machine.file.all(kind, withValue: use.name).first else {
                    use.report("it is left out, because these files have no \(kind) of this name")
                    return nil
                }
                return try need(use.used(), definedBy: block)
            }
        }
        return needs
    }

    private static func accountForInterfaces(of group: VRRPGroup) {
        let own = Set(group.instances.flatMap(\.addresses).map(\.interface))
        for line in group.tracked("track_interface") {
            if own == [line.name], !line.arguments.contains("reverse") {
                line.drop("a node hands over an address whose interface fails")
            } else {
                line.report("an address moves only if its own interface fails; for another, add a check to `needs`")
            }
        }
    }

    private mutating func need(_ use: Directive, definedBy block: Directive) throws(Unsupported) -> Need? {
        guard let line = block.all("script", "process").last else { throw Unsupported("it names nothing to check") }
        let weight = try Self.weight(of: use, definedBy: block)
        let isScript = line.name == "script"
        let words = isScript ? line.arguments.flatMap(\.words) : KeepalivedCommand.search(for: line.value)
        let command = KeepalivedCommand(words, at: line)
        if command.mentions(anyOf: proxies) {
            block.drop("a node that cannot serve hands over its addresses by itself")
            if !command.onlyConcernsProcess {
                line.report("it seems to test the replaced proxy, so it is left out; if it tests more, see `needs`")
            }
            return nil
        }
        if !isScript, line.arguments.count > 1 { throw Unsupported(Note.checkByProgram) }
        if !proxies.isEmpty, !command.onlyConcernsProcess {
            line.report("what does it test? If it looks for the replaced proxy or restarts it, remove it from `needs`")
        }
        for setting in block.all("weight") { setting.used() }
        for setting in block.all("quorum") where setting.value == "1" { setting.used() }
        if weight != 0 { use.report("the address moves whenever the check fails, whatever its weight") }

        let text = command.text(in: &draft.setup)
        let timing = Self.timing(of: block.used())
        let key = "\(block.name) \(block.value)"
        let first = known[key] ?? (addUpstream(running: text, timing, from: block, key: key), words)
        known[key] = first
        if first.words != words { line.report(Note.otherCommand) }
        return Need(upstream: first.upstream, line: use, isMandatory: weight == 0, isComplete: command.isCopied)
    }

    private static func weight(of use: Directive, definedBy block: Directive) throws(Unsupported) -> Int {
        let inherited = block.all("weight").flatMap { line in [line.name] + line.arguments }
        var options = Keywords(inherited + use.arguments, withValues: ["weight"])
        if options.has("reverse"), !options.has("noreverse") {
            throw Unsupported("a check cannot be reversed; write a script that does so, and name it in `needs`")
        }
        guard let weight = Int(options.take("weight") ?? "0") else { throw .arguments }
        try options.requireNoOthers(than: ["noreverse"])
        return weight
    }

    private static func timing(of block: Directive) -> Members {
        let interval = block.all("interval").last?.duration(unit: "s")
        let timeout = block.all("timeout").last?.duration(unit: "s") ?? interval
        var timing: Members = [
            "interval": interval?.setting(1000...3_600_000), "timeout": timeout?.setting(1000...60_000),
        ]
        for key in ["rise", "fall"] {
            timing[key] = block.all(key).converted { line in Setting.number(try Int(word: line.value)) }.last
        }
        return timing
    }

    private func addUpstream(running command: String, _ timing: Members, from block: Directive, key: String) -> String {
        let program = draft.setup.name(for: key, like: block.value)
        let script = draft.setup.script("check-\(program)", ["exec \(command)"])
        draft.setup.nodeSettings["checks", program] = ["path": script]
        let health: Members = ["type": "program", "name": .text(program)] + timing
        // A health check needs a backend, whose address the script ignores.
        return draft.addUpstream(
            block.value, ["backends": .list(["127.0.0.1:1"]), "health": .object(health)], source: block)
    }
}
