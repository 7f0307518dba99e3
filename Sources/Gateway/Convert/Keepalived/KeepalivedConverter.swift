/// Turns VRRP instances into virtual addresses. Each file describes one machine.
struct KeepalivedConverter {
    /// One machine's offer to hold an address.
    private struct Claim {
        let address: VRRPAddress
        let instance: VRRPInstance
        let needs: [KeepalivedChecks.Need]
    }

    private let draft: Draft
    private let replacesProxy: Bool
    private var checks: KeepalivedChecks
    private var hooks: KeepalivedHooks
    private var claims: [Claim] = []

    /// - Parameter proxies: The programs that the gateway replaces, and that therefore need no check.
    static func convert(_ files: [[Directive]], replacing proxies: [String], into draft: Draft) {
        var converter = KeepalivedConverter(
            draft: draft, replacesProxy: !proxies.isEmpty, checks: KeepalivedChecks(proxies: proxies, draft: draft),
            hooks: KeepalivedHooks(proxies: proxies, draft: draft))
        let machines = KeepalivedMachine.all(in: files)
        for machine in machines {
            for group in machine.groups() { converter.add(group, of: machine) }
        }
        guard let first = converter.claims.first else { return }
        draft.addresses = converter.claims.grouped(by: \.address.address).map(converter.entry)
        converter.hooks.finish()
        converter.setQuorum(machines: max(machines.count, first.instance.peerCount + 1), at: first.instance.block)
        let interfaces = machines.compactMap(\.interface).distinct
        if interfaces.count == 1 { draft.setup.interface = interfaces[0] }
        draft.applyDefaults(.keepalived)
    }

    /// Addresses stay together if they have the same `needs` and `prefer`, so the first instance decides for all.
    private mutating func add(_ group: VRRPGroup, of machine: KeepalivedMachine) {
        let needs = checks.needs(of: group, on: machine)
        for instance in group.instances {
            hooks.add(of: instance.block, for: instance)
            claims += instance.addresses.map { Claim(address: $0, instance: group.instances[0], needs: needs) }
        }
        if let block = group.block { hooks.add(of: block, for: group.instances[0]) }
    }

    private func entry(for claims: [Claim]) -> Entry {
        let needs = claims.flatMap(\.needs)
        let value: Members = [
            "address": .text(claims[0].address.withPrefixLength),
            "interface": Self.interface(for: claims).map(Setting.text),
            "needs": .texts(needs.map(\.upstream).distinct),
            "exclusive": isExclusive(needs) ? true : nil,
            "prefer": Self.preferredMachine(among: claims.map(\.instance)).map(Setting.text),
        ]
        return Entry(value: value, sources: claims.map(\.instance.block))
    }

    /// A check that still tests the replaced proxy fails on every node, and must not take the address away then.
    private func isExclusive(_ needs: [KeepalivedChecks.Need]) -> Bool {
        let isExclusive = !needs.isEmpty && !replacesProxy && needs.allSatisfy { $0.isMandatory && $0.isComplete }
        for need in needs where need.isMandatory {
            need.line.report(
                isExclusive
                    ? "as before, no node holds the address while all fail this check, so try it before the cutover"
                    : "the address stays if all nodes fail this check; `exclusive: true` releases it, as keepalived did"
            )
        }
        return isExclusive
    }

    /// Returns nil for the interface of the node file, which may have another name on each machine.
    private static func interface(for claims: [Claim]) -> String? {
        let special = claims.first { claim in claim.address.interface != claim.instance.machine.interface }
        guard let name = special?.address.interface else { return nil }
        for claim in claims where claim.address.interface != name {
            claim.address.line.fail(
                "its interface has another name on another machine; rename one of them, or remove `interface`")
        }
        return name
    }

    private static func preferredMachine(among instances: [VRRPInstance]) -> String? {
        let ranked = instances.sorted { $0.priority > $1.priority }
        let best = ranked[0]
        guard best.preempts else { return nil }
        if ranked.count == 1, !best.startsAsMaster {
            best.block.report("the address does not fail back; convert the other machines' files too, or set `prefer`")
            return nil
        }
        if ranked.count > 1, ranked[1].priority == best.priority { return nil }
        best.block.report("for `prefer`, pass `--name \(best.machine.name)` to `gwnode init` or `join` on this machine")
        for line in best.block.all("preempt_delay") {
            line.report("the address returns after 3 s, and after up to a minute if it has moved repeatedly")
        }
        return best.machine.name
    }

    private func setQuorum(machines: Int, at instance: Directive) {
        guard machines <= 2 else {
            return instance.report("addresses are held only while a majority of the nodes is up; see `withoutQuorum`")
        }
        draft.settings["withoutQuorum"] = "hold"
        instance.report(
            "if either of two machines fails, the other holds an address only while a router answers on its interface; "
                + "where that has no default gateway, put a third host of its network into `virtualAddress.probe` in "
                + "the node files")
        instance.report("with three machines, remove `withoutQuorum` to rule out split brain")
    }
}
